#include "proxy/shards/waiter.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>

#include "proxy/shards/joins.h"
#include "proxy/shards/shards.h"
#include "session/reply_framer.h"
#include "session/reply_writer.h"
#include "session/request_framer.h"
#include "session/words.h"

namespace azimuth::shards {
namespace {

constexpr uint64_t kLookEveryMs = 500;
constexpr size_t kSearchedKeysMax = 10'000;

using Words = std::span<const std::string_view>;

constexpr double kTimeoutSecondsMax = 9e15;

Error bad_timeout(const std::string& how) {
  return {ErrorCode::kInvalid, Fault::kClient, error_line("timeout is " + how)};
}

Result<Search> with_timeout(Search search, std::string_view text) {
  double seconds = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), seconds);
  if (error != std::errc() || end != text.data() + text.size() || std::isnan(seconds)) {
    return bad_timeout("not a float or out of range");
  }
  if (seconds < 0) return bad_timeout("negative");
  if (seconds > kTimeoutSecondsMax) return bad_timeout("out of range");
  search.timeout_ms = static_cast<uint64_t>(std::ceil(seconds * 1000));
  return search;
}

// Parses the options of XREAD or XREADGROUP, up to and including the word STREAMS. BLOCK becomes
// the timeout, and the other options are copied to `search.before`.
Result<Search> with_stream_options(Search search, Words options) {
  for (size_t i = 0; i < options.size(); ++i) {
    if (same_word(options[i], "block") && i + 1 < options.size()) {
      const std::optional<int64_t> ms = parse_integer(options[++i]);
      if (!ms) return bad_timeout("not an integer or out of range");
      if (*ms < 0) return bad_timeout("negative");
      search.timeout_ms = static_cast<uint64_t>(*ms);
      continue;
    }
    search.before.emplace_back(options[i]);
    if (!same_word(options[i], "group") || i + 2 >= options.size()) continue;
    search.before.emplace_back(options[++i]);  // a group or consumer may be called "block"
    search.before.emplace_back(options[++i]);
  }
  return search;
}

}  // namespace

Step Waiter::begin(const Command& command) {
  ClientContext& context = command.context;
  if (!alone_or_wait(context)) return Step::kWait;
  if (command.keys.size() > kSearchedKeysMax) {
    return refuse_command(context, too_many_keys(kSearchedKeysMax));
  }
  Result<Search> search = Search::parse(command.row, command.args, command.keys);
  if (!search) return refuse_command(context, search.error().message);
  command.worker.record_command(&command.row, CommandRoute::kWrites);
  park(context.client, search->timeout_ms ? Wait::kBlocked : Wait::kAnswer);
  context.waiter = std::make_unique<Waiter>(context, command.row, std::move(*search));
  context.waiter->start();
  return Step::kDone;
}

Waiter::Waiter(ClientContext& context, const CommandRow& row, Search search)
    : context_(context),
      row_(row),
      search_(std::move(search)),
      deadline_ms_(search_.timeout_ms == 0U
                       ? UINT64_MAX
                       : context.worker.now_ms() + search_.timeout_ms.value_or(0)) {}

void Waiter::ask_each(const CommandRow& row, Via via,
                      const std::function<std::string(size_t)>& request, Join join, Next next) {
  for (size_t i = 0; i < search_.keys.size(); ++i) {
    Call& call = context_.pipeline.make(row, slot_of(search_.keys[i]), request(i));
    call.via = via;
    call.join = join;
    call.last = i + 1 == search_.keys.size();
    if (call.last) call.then = [this, next](const Call&, auto reply) { (this->*next)(reply); };
    context_.pipeline.send(call);
  }
}

void Waiter::start() {
  for (const std::string& key : search_.keys) {
    context_.shards.key_notifier().enter(context_.pipeline.account(), key, *this);
  }
  const bool from_now = std::find(search_.ids.begin(), search_.ids.end(), "$") != search_.ids.end();
  if (!from_now || !is(row_, CommandId::kXread)) return look();
  // Resolve "$" to an id once, so that every poll starts from the same entry.
  const auto last_entry = [this](size_t i) {
    return encode_request(
        std::array<std::string_view, 6>{"XREVRANGE", search_.keys[i], "+", "-", "COUNT", "1"});
  };
  ask_each(command_row(CommandId::kXrevrange), Via::kShared, last_entry, join_raw,
           &Waiter::on_last_ids);
}

void Waiter::on_last_ids(std::string_view replies) {
  ReplyReader all(replies);
  for (std::string& id : search_.ids) {
    const std::string_view rest = all.rest();
    all.skip();
    const std::string_view reply = rest.substr(0, rest.size() - all.rest().size());
    if (reply.starts_with('-')) return finish(reply);
    ReplyElement entries, entry, last;
    if (id == "$") id = ReplyReader(reply).read(entries, entry, last) ? last.text : "0-0";
  }
  look();
}

void Waiter::look() {
  state_ = State::kLooking;
  rung_ = false;
  const auto exists = [this](size_t i) { return own_request({"EXISTS", search_.keys[i]}); };
  ask_each(command_row(CommandId::kExists), Via::kNotifying, exists, join_raw, &Waiter::on_looked);
}

void Waiter::on_looked(std::string_view replies) {
  if (reads_streams()) {
    const auto request = [this](size_t i) { return search_.request(i); };
    if (is(row_, CommandId::kXreadgroup)) {
      return ask_each(row_, Via::kOwn, request, join_taken, &Waiter::on_streams);
    }
    return ask_each(row_, Via::kShared, request, join_lists, &Waiter::on_streams);
  }
  ReplyReader reader(replies);
  worth_a_try_.clear();
  while (worth_a_try_.size() < search_.keys.size()) {
    worth_a_try_.push_back(!reader.rest().starts_with(":0"));
    reader.skip();
  }
  const bool none = std::find(worth_a_try_.begin(), worth_a_try_.end(), true) == worth_a_try_.end();
  if (!std::exchange(tried_, true) && none) worth_a_try_[0] = true;
  take_from(0);
}

void Waiter::on_streams(std::string_view reply) { is_nil(reply) ? sleep() : finish(reply); }

void Waiter::take_from(size_t index) {
  while (index < worth_a_try_.size() && !worth_a_try_[index]) ++index;
  if (index == worth_a_try_.size()) return sleep();
  Call& call = context_.pipeline.make(row_, slot_of(search_.keys[index]), search_.request(index));
  // A dedicated connection closes with the client, which cancels a pop that has not run yet.
  call.via = Via::kOwn;
  call.then = [this, index](const Call&, std::string_view reply) {
    const std::optional<std::string> result = search_.result(index, reply);
    result ? finish(*result) : take_from(index + 1);
  };
  context_.pipeline.send(call);
}

void Waiter::sleep() {
  const uint64_t now_ms = context_.worker.now_ms();
  if (fails_) return finish("-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n");
  if (now_ms >= deadline_ms_) return finish(nil_array(context_.client));
  if (rung_) return look();
  state_ = State::kAsleep;
  alarm_ms_ = std::min(deadline_ms_, now_ms + kLookEveryMs);
  context_.shards.wake_at(alarm_ms_, context_.client, [](ClientContext& context) {
    if (context.waiter) context.waiter->on_alarm();
  });
}

void Waiter::on_alarm() {
  if (state_ == State::kAsleep && context_.worker.now_ms() >= alarm_ms_) look();
}

void Waiter::ring() {
  rung_ = true;
  if (state_ == State::kAsleep) look();
}

bool Waiter::unblock(bool with_error) {
  if (state_ == State::kDone || std::exchange(deadline_ms_, 0) == 0) return false;
  fails_ = with_error;
  if (state_ == State::kAsleep) sleep();
  return true;
}

void Waiter::stop() {
  if (std::exchange(state_, State::kDone) == State::kDone) return;
  for (const std::string& key : search_.keys) {
    context_.shards.key_notifier().leave(context_.pipeline.account(), key, *this);
  }
}

void Waiter::finish(std::string_view reply) {
  stop();
  context_.pipeline.finish(reply);
}

// --- notifications ------------------------------------------------------------------------------

void KeyNotifier::attach(ShardConnection& connection) {
  connection.say(own_request({"CLIENT", "TRACKING", "ON"}));
  connection.on_push = [this, &connection](std::string_view frame) {
    on_invalidation(connection.account(), frame);
  };
}

void KeyNotifier::enter(const Account& account, const std::string& key, Waiter& waiter) {
  lines_[{&account, key}].push_back(&waiter);
}

void KeyNotifier::leave(const Account& account, const std::string& key, Waiter& waiter) {
  const auto found = lines_.find({&account, key});
  if (found == lines_.end()) return;
  Line& line = found->second;
  const bool was_first = line.front() == &waiter;
  line.remove(&waiter);
  if (line.empty()) {
    lines_.erase(found);
  } else if (was_first) {
    line.front()->ring();
  }
}

// Wakes only the first waiter of a list or sorted set, but all waiters of a stream.
void KeyNotifier::on_invalidation(const Account& account, std::string_view frame) {
  ReplyReader reader(frame);
  ReplyElement element;
  if (!reader.next(element) || !reader.skip() || !reader.next(element)) return;
  while (reader.next(element)) {
    const auto found = lines_.find({&account, std::string(element.text)});
    if (found == lines_.end()) continue;
    for (Waiter* each : found->second) {
      each->ring();
      if (!each->reads_streams()) break;
    }
  }
}

// --- searches -----------------------------------------------------------------------------------

bool is_search(const CommandRow& row) { return row.polls_with != CommandId::kCount; }

Result<Search> Search::parse(const CommandRow& row, Words args, Words keys) {
  Search search;
  search.keys.assign(keys.begin(), keys.end());
  search.before.emplace_back(command_row(row.polls_with).name);
  if (row.handling == Handling::kBlockingIfAsked) {
    const Words ids = args.last(keys.size());
    search.ids.assign(ids.begin(), ids.end());
    return with_stream_options(std::move(search),
                               args.subspan(1, args.size() - 1 - 2 * ids.size()));
  }
  search.names_key = row.key_count_at != 0;
  if (row.key_count_at != 0) {
    const Words after = args.subspan(keys.size() + row.key_count_at + 1);
    search.before.emplace_back("1");
    search.after.assign(after.begin(), after.end());
  }
  const size_t at = timeout_index(row, args.size());
  if (at < args.size()) return with_timeout(std::move(search), args[at]);
  return search;
}

std::string Search::request(size_t index) const {
  std::vector<std::string_view> words(before.begin(), before.end());
  words.emplace_back(keys[index]);
  if (reads_streams()) words.emplace_back(ids[index]);
  words.insert(words.end(), after.begin(), after.end());
  return encode_request(words);
}

std::optional<std::string> Search::result(size_t index, std::string_view reply) const {
  if (is_nil(reply) || reply == "*0\r\n") return std::nullopt;
  if (names_key || reply.starts_with('-')) return std::string(reply);
  ReplyReader reader(reply);
  ReplyElement popped;
  const bool scored = reader.next(popped) && popped.is_aggregate();
  std::string out;
  append_array(out, 1 + (scored ? popped.children : 1));
  append_bulk(out, keys[index]);
  return out.append(scored ? reader.rest() : reply);
}

}  // namespace azimuth::shards
