#include "proxy/group/scale/scale_question.h"

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <nlohmann/json.hpp>
#include <utility>

#include "conf/limits.h"
#include "proxy/net/pem_files.h"
#include "proxy/rest/http_reply.h"

namespace azimuth {
namespace {

constexpr Duration kScaleAnswerWithin = seconds(5);
constexpr std::size_t kScaleReplyBytesMax = 64 * kKiB;
constexpr const char* kMountAccount =
    "give the pod a service account whose token is mounted (automountServiceAccountToken)";

std::optional<Endpoint> kubernetes_api() {
  const char* const host = std::getenv("KUBERNETES_SERVICE_HOST");
  const char* const port = std::getenv("KUBERNETES_SERVICE_PORT");
  if (host == nullptr || port == nullptr) return std::nullopt;
  const bool is_v6 = std::strchr(host, ':') != nullptr;
  const Result<Endpoint> endpoint =
      parse_endpoint((is_v6 ? "[" + std::string(host) + "]" : host) + ":" + port);
  return endpoint.ok() ? std::optional(*endpoint) : std::nullopt;
}

// Returns the file's text if it is one word of printable ASCII, and so safe in an HTTP request.
Result<std::string> word_in_file(const std::string& path) {
  Result<std::string> text = read_small_file(path, false);
  if (!text.ok()) return system_fault(path + " " + text.error().message);
  text->erase(text->find_last_not_of(" \r\n") + 1);
  const bool is_word = std::ranges::all_of(*text, [](char c) { return c > ' ' && c <= '~'; });
  if (text->empty() || !is_word) return system_fault(path + " does not hold one word");
  return text;
}

// Returns spec.replicas from the JSON of a Scale object, or nullopt if `body` is invalid. A missing
// field means 0, because Kubernetes omits that value.
std::optional<std::uint32_t> replicas_in(const std::string& body) {
  const auto scale = nlohmann::json::parse(body, nullptr, false);
  const auto kind = scale.find("kind"), spec = scale.find("spec");
  if (kind == scale.end() || *kind != "Scale" || spec == scale.end()) return std::nullopt;
  const auto replicas = spec->find("replicas");
  if (replicas == spec->end()) return 0;
  if (!replicas->is_number_unsigned() || replicas->get<std::uint64_t>() > INT32_MAX) {
    return std::nullopt;
  }
  return replicas->get<std::uint32_t>();
}

std::string advice_for_status(int status, const std::string& set) {
  if (status == 401) return "see that the pod's service account exists, and restart the pod";
  if (status == 404) return "set cluster.stateful_set to the name of this pod's StatefulSet";
  if (status != 403) return "see whether the API server is healthy";
  return "bind the pod's service account to a Role that may get statefulsets/scale of " + set;
}

}  // namespace

ScaleQuestion::ScaleQuestion(uv_loop_t* loop, const ClusterSettings& cluster,
                             std::function<void()> on_ended)
    : set_(cluster.stateful_set),
      directory_(cluster.service_account_dir),
      server_(kubernetes_api()),
      socket_(loop, {.on_open = [this] { socket_.send(request_); },
                     .on_bytes =
                         [this](std::string_view bytes) {
                           reply_ += bytes;
                           if (reply_.size() <= kScaleReplyBytesMax) return;
                           fail_to_reach("its reply is too long");
                         },
                     .on_lost =
                         [this, ended = std::move(on_ended)](std::string_view why) {
                           read_reply(socket_.error() == 0 ? "it closed the connection" : why);
                           ended();
                         }}) {}

// Rereads the service account's token on every call, since the kubelet replaces it about hourly.
void ScaleQuestion::ask(Instant now) {
  close();
  asked_ = now;
  if (!server_) {
    return fail("KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT do not name an address",
                "outside Kubernetes, do not set cluster.stateful_set");
  }
  const Result<std::string> token = word_in_file(directory_ + "/token");
  if (!token.ok()) return fail(token.error().message, kMountAccount);
  const Result<std::string> space = word_in_file(directory_ + "/namespace");
  if (!space.ok()) return fail(space.error().message, kMountAccount);
  const auto tls = tls_ ? Result<std::shared_ptr<const TlsContext>>(tls_)
                        : read_client_context(directory_ + "/ca.crt");
  if (!tls.ok()) return fail(tls.error().message, kMountAccount);
  tls_ = *tls;
  request_ = "GET /apis/apps/v1/namespaces/" + *space + "/statefulsets/" + set_ +
             "/scale HTTP/1.1\r\nHost: " + to_string(*server_) + "\r\nAuthorization: Bearer " +
             *token +
             "\r\nAccept: application/json\r\nUser-Agent: azimuth\r\nConnection: close\r\n\r\n";
  if (const auto numeric = numeric_address(*server_)) addresses_ = {*numeric};
  addresses_.empty() ? lookup_.start(*server_) : connect();
}

void ScaleQuestion::connect() {
  const int error = socket_.open(addresses_.back(), {tls_, server_->host});
  if (error != 0) fail_to_reach(std::strerror(-error));
}

std::optional<ScaleAnswer> ScaleQuestion::poll(Instant now) {
  if (!asked_) return std::nullopt;
  if (!answer_ && socket_.closed()) {
    if (std::optional<NameLookup::Answer> found = lookup_.fetch()) {
      addresses_ = std::move(found->addresses);
      addresses_.empty() ? fail_to_reach(found->error) : connect();
    }
  }
  if (!answer_ && now >= *asked_ + kScaleAnswerWithin) fail_to_reach("no answer in time");
  if (!answer_) return std::nullopt;
  answer_->asked = *std::exchange(asked_, std::nullopt);
  return std::exchange(answer_, std::nullopt);
}

void ScaleQuestion::read_reply(std::string_view why_closed) {
  const std::optional<HttpReply> reply = parse_http_reply(reply_);
  if (!reply) return fail_to_reach(why_closed);
  if (reply->status != 200) {
    return fail("the Kubernetes API answers with HTTP status " + std::to_string(reply->status),
                advice_for_status(reply->status, set_));
  }
  const std::optional<std::uint32_t> replicas = replicas_in(reply->body);
  if (!replicas) return fail_to_reach("its reply is no Scale");
  answer_ = ScaleAnswer{.replicas = *replicas};
}

void ScaleQuestion::fail(std::string trouble, std::string advice) {
  socket_.close();
  tls_.reset();
  answer_ = ScaleAnswer{.trouble = std::move(trouble), .advice = std::move(advice)};
}

void ScaleQuestion::fail_to_reach(std::string_view why) {
  if (!addresses_.empty()) addresses_.pop_back();
  fail("the Kubernetes API at " + to_string(*server_) + " cannot be asked: " + std::string(why),
       "see that the API server runs, and that no NetworkPolicy keeps this pod from it");
}

void ScaleQuestion::close() {
  socket_.close();
  reply_.clear();
  asked_.reset();
  answer_.reset();
}

}  // namespace azimuth
