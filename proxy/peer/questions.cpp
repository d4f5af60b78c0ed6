// A "question" is a request from one node to other nodes. A "call" handles the exchange with one
// node, on one stream of the link (TCP connection) to that node.
#include "proxy/peer/questions.h"

#include <iterator>

#include "proxy/net/socket.h"
#include "proxy/peer/links.h"

namespace azimuth {
namespace {

// An answer this short is accepted even beyond kAnswersBytesMax. Otherwise large answers, such as
// those for CLIENT LIST, could use up the limit, and the short result of a CLIENT KILL would be
// lost.
constexpr std::size_t kShortAnswerBytes = 256;

// Sends as much of `text` as the stream takes now. Returns true once all of it has been sent.
bool send_rest(Stream& stream, std::string& text) {
  const iovec rest{text.data() + stream.sent(), text.size() - stream.sent()};
  return stream.send(&rest, 1) == rest.iov_len;
}

}  // namespace

// --- asking ------------------------------------------------------------------------------------

// The state of one ask(). That ask() creates one Call for each node, and all those Calls share this
// state.
struct Asker::Round {
  std::string question;
  Finished finished;
  std::size_t open_calls = 0;
  NodeAnswers answers = {};
};

// Sends the question to one node, and collects that node's answer.
class Asker::Call final : public StreamUser {
 public:
  Call(Asker& asker, std::shared_ptr<Round> round, PeerNode node)
      : asker_(asker), round_(std::move(round)), node_(std::move(node)) {}
  ~Call() override {
    if (stream_ != nullptr) stream_->close();
  }

  void start(std::list<Call>::iterator self) {
    self_ = self;
    begun_ms_ = asker_.links_.now_ms();
    // peer_address() returns an empty address for invalid text, and Links::open() refuses an empty
    // address. So no check is needed here.
    stream_ =
        asker_.links_.open(peer_address(node_.address), node_.id, StreamKind::kQuestion, 0, *this);
  }
  std::uint64_t age_ms() const { return asker_.links_.now_ms() - begun_ms_; }
  bool overdue() const { return age_ms() >= stream_->deadline_ms(kQuestionWaitMsMax); }

  // Records the node's answer or its absence, and destroys this object. The last Call of an ask()
  // also runs the callback.
  void finish(bool answered) {
    Asker& asker = asker_;
    const std::shared_ptr<Round> round = round_;
    if (answered) {
      round->answers.given.push_back({std::move(node_), std::move(answer_)});
    } else {
      round->answers.missing.push_back(std::move(node_.id));
      asker.answer_bytes_ -= answer_.size();
    }
    asker.started_.erase(self_);
    if (--round->open_calls != 0) return;
    for (const GivenAnswer& each : round->answers.given) asker.answer_bytes_ -= each.text.size();
    round->finished(std::move(round->answers));
  }

 private:
  // Send the question only after the peer has confirmed the stream with OPENED. Otherwise a frozen
  // node could find the question when it wakes up, and act on it long after the timeout.
  void on_stream_open() override { on_stream_writable(); }
  void on_stream_writable() override {
    if (send_rest(*stream_, round_->question)) stream_->hold();
  }
  void on_stream_data(const BlockRef&, std::string_view bytes) override {
    if (asker_.answer_bytes_ + bytes.size() > kAnswersBytesMax &&
        answer_.size() + bytes.size() > kShortAnswerBytes) {
      round_->answers.over_limit = true;
      return finish(false);
    }
    asker_.answer_bytes_ += bytes.size();
    answer_ += bytes;
  }
  void on_stream_end(StreamEnd end, std::uint64_t) override {
    stream_ = nullptr;
    finish(end == StreamEnd::kDone);
  }

  Asker& asker_;
  std::shared_ptr<Round> round_;
  PeerNode node_;
  std::list<Call>::iterator self_;  // this call's position in Asker::started_
  Stream* stream_ = nullptr;
  std::uint64_t begun_ms_ = 0;
  std::string answer_;
};

Asker::Asker(Links& links) : links_(links), tick_(links.loop(), [this] { on_tick(); }) {}

Asker::~Asker() { close(); }

void Asker::close() {
  queued_.clear();
  started_.clear();
  tick_.close();
}

void Asker::ask(std::vector<PeerNode> nodes, std::string question, Finished finished) {
  if (!tick_.is_open()) return;
  if (nodes.empty()) return finished({});
  if (question.size() > kQuestionBytesMax ||
      queued_.size() + started_.size() + nodes.size() > kOpenQuestionsMax) {
    NodeAnswers none;
    none.over_limit = true;
    for (PeerNode& node : nodes) none.missing.push_back(std::move(node.id));
    return finished(std::move(none));
  }
  const auto round =
      std::make_shared<Round>(Round{std::move(question), std::move(finished), nodes.size()});
  for (PeerNode& node : nodes) queued_.emplace_back(*this, round, std::move(node));
  start_calls();
  if (!tick_.running()) tick_.start(kQuestionTickMs, kQuestionTickMs);
}

// Starts queued calls, up to kQuestionsPerTickMax in each tick. The limit is on the rate and not on
// concurrency, because calls to unresponsive nodes could occupy every slot of a small concurrency
// limit.
void Asker::start_calls() {
  for (; !queued_.empty() && starts_in_tick_ < kQuestionsPerTickMax; ++starts_in_tick_) {
    started_.splice(started_.end(), queued_, queued_.begin());
    started_.back().start(std::prev(started_.end()));
  }
}

void Asker::on_tick() {
  starts_in_tick_ = 0;
  start_calls();
  if (started_.empty()) tick_.stop();
  // Calls are sorted oldest first, so stop at the first call younger than the shortest timeout.
  // Each older call has its own deadline, because distant nodes get more time.
  for (auto next = started_.begin(); next != started_.end();) {
    Call& call = *next++;
    if (call.age_ms() < kQuestionWaitMsMax) break;
    if (call.overdue()) call.finish(false);
  }
}

// --- answering ---------------------------------------------------------------------------------

// Receives one question from a peer, and sends the answer. The answering node needs no timeout. The
// asking node closes the stream when its own timeout expires, and the link ends if that node dies.
class Answerer::Call final : public StreamUser {
 public:
  Call(Answerer& answerer, Stream& stream, std::list<std::shared_ptr<Call>>::iterator self)
      : answerer_(answerer), stream_(&stream), self_(self) {}

  bool waits() const { return state_ == State::kWaiting && !stream_->gone(); }
  std::string take_question() {
    state_ = State::kTaken;
    return std::move(question_);
  }
  // Starts sending `answer`. If all of it can be sent at once, this object is destroyed before the
  // method returns.
  void respond(std::string answer) {
    answer_ = std::move(answer);
    answerer_.answer_bytes_ += answer_.size();
    if (send_rest(*stream_, answer_)) finish(StreamEnd::kDone);
  }
  // Ends the stream, and destroys this object.
  void finish(StreamEnd end) {
    if (stream_ != nullptr) stream_->end(end, 0);
    answerer_.answer_bytes_ -= answer_.size();
    answerer_.calls_.erase(self_);
  }

 private:
  enum class State : std::uint8_t { kReading, kWaiting, kTaken };

  void finish_and_go_on(StreamEnd end) {
    Answerer& answerer = answerer_;
    finish(end);
    answerer.answer_next();
  }
  void on_stream_data(const BlockRef&, std::string_view bytes) override {
    if (state_ != State::kReading || question_.size() + bytes.size() > kQuestionBytesMax) {
      return finish_and_go_on(StreamEnd::kRefused);
    }
    question_ += bytes;
  }
  void on_stream_hold() override {
    if (state_ == State::kReading) state_ = State::kWaiting;
    answerer_.answer_next();
  }
  void on_stream_writable() override {
    if (send_rest(*stream_, answer_)) finish_and_go_on(StreamEnd::kDone);
  }
  void on_stream_end(StreamEnd end, std::uint64_t) override {
    stream_ = nullptr;
    finish_and_go_on(end);
  }

  Answerer& answerer_;
  Stream* stream_;
  std::list<std::shared_ptr<Call>>::iterator self_;
  State state_ = State::kReading;
  std::string question_, answer_;
};

void Answerer::accept(Stream& stream) {
  if (!handler_ || calls_.size() >= kOpenQuestionsMax) return stream.end(StreamEnd::kRefused, 0);
  const auto place = calls_.emplace(calls_.end());
  *place = std::make_shared<Call>(*this, stream, place);
  stream.set_user(**place);
  stream.opened();
}

void Answerer::answer_next() {
  auto next = calls_.begin();
  while (next != calls_.end() && !handler_busy_ && answer_bytes_ < kAnswersBytesMax) {
    const std::shared_ptr<Call>& call = *next++;
    if (!call->waits()) continue;
    const auto respond = [this, weak = std::weak_ptr(call)](std::string answer) {
      handler_busy_ = false;
      if (const auto still_open = weak.lock()) still_open->respond(std::move(answer));
      answer_next();
    };
    handler_busy_ = handler_(call->take_question(), respond);
    if (!handler_busy_) call->finish(StreamEnd::kRefused);
  }
}

}  // namespace azimuth
