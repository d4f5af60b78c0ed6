#include "proxy/redis/handshake.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

#include "conf/limits.h"
#include "proxy/base/lease.h"
#include "session/own_command.h"
#include "session/replication_info.h"

namespace azimuth {

ServerHello read_server_hello(std::string_view reply) {
  ReplyReader reader(reply);
  ReplyElement element;
  std::string_view server, version, mode;
  uint64_t id = 0;
  while (reader.next(element) && element.text != "modules") {
    if (element.text == "server" && reader.next(element)) server = element.text;
    if (element.text == "version" && reader.next(element)) version = element.text;
    if (element.text == "mode" && reader.next(element)) mode = element.text;
    if (element.text == "id" && reader.next(element)) id = static_cast<uint64_t>(element.integer);
  }
  return {id, mode == "standalone" && !version.empty() && !version.starts_with("6.0."),
          server == "redis" && (version.starts_with("6.") || version.starts_with("7.0."))};
}

Greeting greeting_of(std::string_view reply) {
  if (!reply.starts_with('-')) return Greeting::kAccepted;
  if (reply.starts_with("-NOAUTH")) return Greeting::kNeedsLogin;
  if (reply.starts_with("-WRONGPASS")) return Greeting::kWrongPassword;
  if (reply.starts_with("-BUSY")) return Greeting::kBusy;
  const bool forbidden = reply.starts_with("-DENIED") || reply.starts_with("-NOPERM") ||
                         reply.starts_with("-ERR DB index") ||
                         reply.starts_with("-ERR SELECT is not allowed in cluster mode");
  return forbidden ? Greeting::kForbidden : Greeting::kUnavailable;
}

Handshake::Handshake(const Terms& terms, std::optional<RedisProof> proof)
    : proof_(std::move(proof)) {
  if (proof_) request_ = proof_->request();
  std::vector<std::string_view> hello = {"HELLO", terms.protocol == 3 ? "3" : "2"};
  if (terms.logs_in) hello.insert(hello.end(), {"AUTH", terms.user, terms.secret});
  std::string& out = proof_ && terms.logs_in ? after_proof_ : request_;
  append_own_request(out, hello);
  if (terms.db == 0) return;
  const std::string number = std::to_string(terms.db);
  out += own_request({"SELECT", number});
  ++replies_due_;
}

Handshake::Progress Handshake::feed(const char*& p, const char* end) {
  if (proof_ && proof_->state() == RedisProof::State::kAsked) {
    p += proof_->feed(p, static_cast<size_t>(end - p));
    const bool ended = proof_->state() != RedisProof::State::kAsked;
    return ended ? Progress::kProofEnded : Progress::kNeedMore;
  }
  while (p != end) {
    bool whole = false;
    const size_t taken = cursor_.feed(p, static_cast<size_t>(end - p), whole);
    reply_.append(p, taken);
    p += taken;
    if (cursor_.failed() || reply_.size() > kCollectedBytesMax) return Progress::kGarbage;
    if (!whole) continue;
    if (hello_.client_id == 0) hello_ = read_server_hello(reply_);
    if (--replies_due_ == 0 || reply_.starts_with('-')) return Progress::kAnswered;
    reply_.clear();
    cursor_.reset();
  }
  return Progress::kNeedMore;
}

std::uint64_t process_of(std::string_view run_id) {
  return std::max<std::uint64_t>(std::hash<std::string_view>{}(run_id), Lease::kNoProcess + 1);
}

RedisProof::RedisProof(std::string_view username, std::string_view password, Subject subject)
    : logs_in_(!password.empty()), subject_(subject), request_(login_request(username, password)) {
  const std::string_view section = subject == Subject::kRunId ? "server" : "replication";
  request_ += own_request({"INFO", section});
  if (logs_in_) request_ += own_request({"RESET"});
}

std::size_t RedisProof::feed(const char* p, std::size_t n) {
  std::size_t used = 0;
  while (used < n && state_ == State::kAsked) {
    bool done = false;
    const std::size_t taken = cursor_.feed(p + used, n - used, done);
    reply_.append(p + used, taken);
    used += taken;
    if (cursor_.failed() || reply_.size() > kCollectedBytesMax) {
      state_ = State::kRefused;
      why_ = "the peer does not speak RESP";
    } else if (done) {
      take(reply_);
      reply_.clear();
      cursor_ = ReplyCursor();
    }
  }
  return used;
}

bool RedisProof::shows(std::uint64_t process) const {
  return process != Lease::kNoProcess && process_.value_or(process) == process;
}

void RedisProof::take(std::string_view reply) {
  // The replies are numbered 0 for AUTH, 1 for INFO and 2 for RESET.
  const unsigned place = replies_++ + (logs_in_ ? 0U : 1U);
  if (place == 1 && greeting_of(reply) == Greeting::kBusy) {
    if (!logs_in_) state_ = State::kAnswered;
  } else if (reply.starts_with('-')) {
    state_ = State::kRefused;
    why_ = error_text(reply);
  } else if (place == 1) {
    const std::string key = subject_ == Subject::kRunId ? "run_id" : "master_replid";
    const std::string_view id = info_value(reply, key);
    if (id.empty()) {
      state_ = State::kRefused;
      why_ = "INFO names no " + key;
      return;
    }
    // Replicas have their primary's replication id.
    const bool replica = subject_ == Subject::kReplid && info_value(reply, "role") != "master";
    process_ = replica ? Lease::kNoProcess : process_of(id);
    if (!logs_in_) state_ = State::kAnswered;
  } else if (place == 2) {
    state_ = State::kAnswered;
  }
}

}  // namespace azimuth
