#include "proxy/group/redis/polled_server.h"

#include <algorithm>
#include <utility>

#include "conf/text.h"
#include "proxy/base/clock.h"
#include "proxy/redis/handshake.h"
#include "session/own_command.h"

namespace azimuth {
namespace {

constexpr std::size_t kPolledErrorBytesMax = 200;
constexpr const char* kNotLikeRedis = "it does not answer as Redis does";
constexpr Duration kThoroughEvery = seconds(1);
constexpr Duration kThoroughEveryMax = seconds(10);
constexpr Duration kRedialEvery = milliseconds(250);
// A connection is replaced after it has been silent for this many timeouts.
constexpr std::int64_t kTimeoutsMax = 3;

}  // namespace

PolledServer::PolledServer(uv_loop_t* loop, Endpoint endpoint, const Access& access, Hooks hooks)
    : loop_(loop),
      endpoint_(std::move(endpoint)),
      access_(access),
      hooks_(std::move(hooks)),
      client_(loop,
              {.on_open = [this] { on_open(); },
               .on_lost = [this](std::string_view why, int error) { on_lost(why, error); },
               .on_raw_reply = [this](std::string reply) { on_reply(std::move(reply)); }},
              access.reply_bytes_max),
      phase_since_(now()) {
  if (const auto numeric = numeric_address(endpoint_)) {
    addresses_.push_back(*numeric);
  } else {
    name_.emplace(endpoint_);
  }
}

void PolledServer::poll() {
  resolve();
  if (phase_ == Phase::kIdle) return ask();
  const Duration waited = now() - phase_since_;
  const char* const silence = client_.socket().handshaking()
                                  ? "it does not answer the TLS handshake"
                                  : "it does not answer";
  if (phase_ == Phase::kApart) {
    if (!addresses_.empty() && now() >= retry_at_) return connect();
    if (attempts_ == 0 && waited > access_.timeout) fail(Contact::kSilent, "no answer from DNS");
  } else if (waited.ms > kTimeoutsMax * access_.timeout.ms) {
    fail(Contact::kSilent, silence);
  } else if (waited > access_.timeout && hooks_.on_trouble) {
    hooks_.on_trouble(*this, Contact::kSilent, silence);
  }
}

void PolledServer::look_elsewhere() {
  if (phase_ != Phase::kIdle || now() - dialed_at_ < kRedialEvery) return;
  ++attempts_;
  connect();
}

void PolledServer::enter(Phase phase) {
  phase_ = phase;
  phase_since_ = now();
}

// --- connecting --------------------------------------------------------------------------------

// While the name server fails, the last known addresses stay in use.
void PolledServer::resolve() {
  std::optional<NameLookup::Answer> answer = name_ ? name_->poll(now(), address()) : std::nullopt;
  if (!answer) return;
  if (!answer->addresses.empty()) addresses_ = std::move(answer->addresses);
  if (addresses_.empty()) return fail(Contact::kDown, answer->error);
  const bool overdue = phase_ != Phase::kIdle && now() - phase_since_ > access_.timeout;
  if (name_->has_left(address(), !has_answered_ || overdue)) connect();
}

// Dials a known address without waiting for the lookup. resolve() reconnects if the address
// changes.
void PolledServer::connect() {
  if (name_) name_->look_up_now(now());
  dialed_at_ = now();
  has_answered_ = false;
  look_closer();
  enter(Phase::kConnecting);
  client_.dial(addresses_[attempts_ % addresses_.size()], access_.tls(endpoint_));
}

void PolledServer::on_open() {
  can_log_out_ = true;
  access_.password.empty() ? ask() : log_in(Phase::kLogin);
}

void PolledServer::log_in(Phase phase) {
  client_.send_bytes(auth_request(access_.username, access_.password));
  enter(phase);
}

// Sentinel closes all client connections to the server that it promotes. So if a working connection
// is lost, reconnect at once, and do not report the server as down.
void PolledServer::on_lost(std::string_view why, int error) {
  was_refused_ = error == -ECONNREFUSED;
  if (error == RedisClient::kUnreadable) return fail(Contact::kDown, kNotLikeRedis, true);
  if (!has_answered_)
    return fail(Contact::kDown, std::string(why), error == 0 || error == -ECONNRESET);
  // If the lost connection was made only a moment ago, leave reconnecting to the next poll().
  // Otherwise a server that closes every connection would be redialed in a tight loop.
  now() - dialed_at_ >= kRedialEvery ? connect() : enter(Phase::kApart);
}

void PolledServer::fail(Contact contact, const std::string& why, bool like_tls_port) {
  may_want_tls_ = like_tls_port;
  client_.close();
  enter(Phase::kApart);
  ++attempts_;
  retry_at_ = now() + backoff_.next(monotonic_ns());
  if (hooks_.on_trouble) hooks_.on_trouble(*this, contact, why);
}

// --- rounds ------------------------------------------------------------------------------------

void PolledServer::ask() {
  round_ = {{}, now() >= thorough_at_};
  const std::vector<std::string> requests = hooks_.questions(endpoint_, round_.thorough);
  client_.send_bytes(joined(requests, ""));
  asked_ = requests.size();
  enter(Phase::kAsking);
}

Duration PolledServer::thorough_interval() const {
  if (access_.thorough_bytes_per_s == 0) return kThoroughEvery;
  std::size_t bytes = 0;
  for (const std::string& each : round_.replies) bytes += each.size();
  const auto ms = static_cast<std::int64_t>(1000 * bytes / access_.thorough_bytes_per_s);
  return std::clamp(milliseconds(ms), kThoroughEvery, kThoroughEveryMax);
}

// Each login command waits for its reply, since some servers do not answer a failed AUTH in a
// pipeline.
void PolledServer::on_reply(std::string reply) {
  if (phase_ == Phase::kIdle) return fail(Contact::kDown, kNotLikeRedis, true);
  const bool error = reply.starts_with('-');
  if (phase_ == Phase::kReset) {
    can_log_out_ = !error;
    return log_in(Phase::kLoginAgain);
  }
  const bool may_fail = !round_.replies.empty() || (access_.is_answer && access_.is_answer(reply));
  if (error && (phase_ != Phase::kAsking || !may_fail)) {
    return fail(Contact::kRefuses, std::string(error_text(reply).substr(0, kPolledErrorBytesMax)));
  }
  if (phase_ == Phase::kLogin) {
    client_.send({{"RESET"}});
    return enter(Phase::kReset);
  }
  if (phase_ == Phase::kLoginAgain) return ask();
  round_.replies.push_back(std::move(reply));
  if (round_.replies.size() < asked_) return;
  if (round_.thorough) thorough_at_ = now() + thorough_interval();
  round_.took = now() - phase_since_;
  has_answered_ = true;
  backoff_.reset();
  enter(Phase::kIdle);
  hooks_.on_round(*this, round_);
}

}  // namespace azimuth
