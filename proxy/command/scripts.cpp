// EVAL, EVALSHA, SCRIPT LOAD and FLUSH: azimuth remembers what Redis forgets when it restarts, and
// what the next primary has never heard of.
#include "proxy/data/scripts.h"

#include <openssl/evp.h>

#include "proxy/command/dispatch.h"
#include "session/own_command.h"
#include "session/reply_framer.h"

namespace azimuth {
namespace {

// The name that Redis gives a script.
std::string sha1_name(std::string_view body) {
  unsigned char digest[EVP_MAX_MD_SIZE];
  unsigned int size = 0;
  if (EVP_Digest(body.data(), body.size(), digest, &size, EVP_sha1(), nullptr) != 1) return {};
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string name;
  for (unsigned int i = 0; i < size; ++i) {
    name += kDigits[digest[i] >> 4];
    name += kDigits[digest[i] & 15];
  }
  return name;
}

// Redis keeps what it evaluates, and libraries count on that: they send EVAL once, and then its
// name.
void note_evaluated(Worker& worker, std::string_view body) {
  if (worker.scripts().has_evaluated(body)) return;
  const std::string name = sha1_name(body);
  if (name.empty()) return;
  const auto copy = std::make_shared<const std::string>(body);
  const auto remember = [=](Worker& each) {
    each.scripts().remember(name, copy, ScriptCache::Origin::kEvaluated);
  };
  remember(worker);
  for (const auto& other : worker.process().workers) {
    if (other.get() != &worker) other->post(remember);
  }
}

// In front of any other EVALSHA stands its SCRIPT LOAD (Worker::load_lost_script). Inside MULTI that
// would be queued as well, and NOSCRIPT would come with EXEC: so the script is loaded on a shared
// connection first. False: the client waits for that.
bool script_is_there(Worker& worker, Client& client, std::string_view sha) {
  const bool tried = client.extra_ && std::exchange(client.extra_->script_tried, false);
  const ScriptCache::Body body = worker.scripts().lost(sha);
  if (!body || tried) return true;
  if (!drained_or_wait(client)) return false;
  inquire(worker, client, worker.shared(*client.identity, Role::kReads),
          command_row(CommandId::kScriptLoad), Inquiry::kScript,
          own_request(std::vector<std::string_view>{"SCRIPT", "LOAD", *body}));
  worker.metrics().scripts_reloaded.add();
  return false;
}

}  // namespace

Step handle_script(Worker& worker, Client& client, const Request& request, const CommandRow& row) {
  const bool in_multi = client.session.in_multi;
  switch (row.handling) {
    case Handling::kEval:
      note_evaluated(worker, request.args()[1]);
      break;
    case Handling::kEvalsha:
      if (in_multi && !script_is_there(worker, client, request.args()[1])) return Step::kWait;
      break;
    case Handling::kScriptLoad:
      if (in_multi) break;
      if (!drained_or_wait(client)) return Step::kWait;
      defer(client, request);
      return ask_redis(worker, client, &row, request.bytes, Topic::kScriptLoad);
    case Handling::kScriptFlush:
      if (in_multi) break;
      return ask_redis(worker, client, &row, request.bytes, Topic::kScriptFlush);
    default:
      break;
  }
  return forward_plain(worker, client, request, &row);
}

// Whatever Redis has said, the command goes on: Redis has the words for what is wrong.
void finish_script(Worker& worker, Client& client, const std::string& reply) {
  ReplyElement sha;
  if (ReplyReader(reply).next(sha) && !sha.is_error()) worker.scripts().confirm(sha.text);
  client.extra().script_tried = true;
}

}  // namespace azimuth
