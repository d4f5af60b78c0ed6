// Asker sends requests ("questions") to other nodes, and Answerer answers their questions. A
// question to one node is a "call", and uses one stream on the link (TCP connection) to that node.
// Questions and answers are opaque bytes here. proxy/peer/frames.md describes the exchange.
//
// Invariants: a question is never resent, and an incomplete answer is discarded. Every ask() ends
// in bounded time, whatever the nodes do. Open questions and buffered answers are bounded for all
// askers together (I8). Nothing here ends a link.
//
// Owned by a worker's Links, and used on its thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "conf/limits.h"
#include "proxy/base/event_loop.h"
#include "proxy/peer/peer_node.h"

namespace azimuth {

class Links;
class Stream;

// These limits apply to each worker, and separately to asking and to answering. A question may need
// a new link with a TLS handshake, so only kQuestionsPerTickMax questions start in one tick.
inline constexpr std::size_t kQuestionBytesMax = 64 * kKiB;
inline constexpr std::size_t kOpenQuestionsMax = 8192;
inline constexpr std::size_t kAnswersBytesMax = 32 * kMiB;
inline constexpr std::size_t kQuestionsPerTickMax = 16;
inline constexpr std::uint32_t kQuestionTickMs = 5;
inline constexpr std::uint32_t kQuestionWaitMsMax = 3000;
static_assert(kGossipNodesMax <= kOpenQuestionsMax, "all nodes can be asked");
static_assert(kOpenQuestionsMax < kStreamsPerLinkMax, "questions leave room for commands");

struct GivenAnswer {
  PeerNode node;
  std::string text;
};

struct NodeAnswers {
  std::vector<GivenAnswer> given;
  std::vector<std::string> missing;  // ids of the nodes without an answer
  bool over_limit = false;           // some answers are missing because this node reached a limit
};

// Sends questions to other nodes, and collects their answers.
class Asker {
 public:
  using Finished = std::function<void(NodeAnswers)>;

  explicit Asker(Links& links);
  ~Asker();

  // Sends `question` to all `nodes`. Calls `finished` exactly once. If `nodes` is empty or a limit
  // forbids the question, `finished` runs before ask() returns.
  void ask(std::vector<PeerNode> nodes, std::string question, Finished finished);
  // Drops all open questions without calling their callbacks. Later calls of ask() are ignored.
  void close();

 private:
  struct Round;
  class Call;
  void start_calls();
  void on_tick();

  Links& links_;
  Timer tick_;                      // runs while any call is queued or started
  std::list<Call> queued_;          // the calls that wait to start, oldest first
  std::list<Call> started_;         // the calls in progress, oldest first
  std::size_t starts_in_tick_ = 0;  // calls started since the last tick
  std::size_t answer_bytes_ = 0;    // bytes of answers buffered for unfinished ask() calls
};

// Answers other nodes' questions. Answerer works on one question at a time, so that many askers
// neither multiply the memory for answers nor keep the workers from serving their clients.
class Answerer {
 public:
  using Respond = std::function<void(std::string answer)>;
  // A handler returns false to refuse the question. If it returns true, it must call `respond`
  // exactly once, and not from inside the handler call itself.
  using Handler = std::function<bool(std::string_view question, Respond respond)>;

  Answerer() = default;
  Answerer(const Answerer&) = delete;
  Answerer& operator=(const Answerer&) = delete;

  // Without a handler every question is refused.
  void set_handler(Handler handler) { handler_ = std::move(handler); }
  // Takes a stream of kind kQuestion that a peer has opened.
  void accept(Stream& stream);

 private:
  class Call;
  void answer_next();

  Handler handler_;
  std::list<std::shared_ptr<Call>> calls_;  // the peers' open questions, oldest first
  std::size_t answer_bytes_ = 0;            // the total size of the answers that are being sent
  bool handler_busy_ = false;
};

}  // namespace azimuth
