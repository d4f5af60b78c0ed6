#include "tests/sim/traffic/stateful_judge.h"

#include <algorithm>

#include "tests/sim/simulation.h"

namespace azimuth::sim {
namespace {

bool logs_in(const Request& request) {
  return request.words[0] == "AUTH" || (request.words[0] == "HELLO" && request.words.size() > 2);
}

bool changes_context(const Request& request) {
  return logs_in(request) || request.words[0] == "SELECT";
}

// The last two words of a login command are the user and the password.
std::size_t user_in(const Request& login) { return user_named(*(login.words.end() - 2)); }

bool has_right_password(const Request& login) {
  return kAclUsers[user_in(login)].accepts(login.words.back());
}

const LuaScript* script_in(const Request& request) {
  return request.words[0].starts_with("EVAL") ? script_named(request.words[1]) : nullptr;
}

// Whether the error reveals a failure or a move of the primary. An EXECABORT "because of previous
// errors" does not, since any denied command causes it.
bool shows_trouble(std::string_view error) {
  if (error.find("azimuth:") != std::string_view::npos) return true;
  return says_not_run(error) && !error.ends_with("because of previous errors.");
}

}  // namespace

void StatefulJudge::fail(std::string_view kind, const Request& request, const std::string& what) {
  const std::string user(kAclUsers[state_.context.user].name);
  simulation_.fail(machine_, kind, user + "'s " + request.text() + " " + what);
}

bool StatefulJudge::allows(const Request& request) const {
  const AclUser& user = kAclUsers[state_.context.user];
  if (request.words[0] == "AZIMUTH") return request.words[1] != "SLOWLOG" || user.admin;
  return std::ranges::all_of(request.steps,
                             [&](const Step& step) { return user.may_use(kItemNames[step.key]); });
}

bool StatefulJudge::is_nil(const resp::Value& reply) const {
  return reply.type == '_' && reply.text == (state_.resp3 ? "" : "-1");
}

// Returns whether a blocking command has waited for its whole timeout. A small tolerance is needed
// because azimuth may resend the command to a new primary. It then computes the remaining timeout
// in whole milliseconds, on a clock that drifts by up to 1 %.
bool StatefulJudge::has_timed_out(const Request& request) const {
  return simulation_.scheduler.now() - request.asked >=
         timeout_in(request.words) * 98 / 100 - ms(5);
}

// --- requests ------------------------------------------------------------------------------------

void StatefulJudge::on_request(const Request& request, bool alone) {
  first_of_batch_ = first_of_batch_ || alone;
  if (changes_context(request)) unsettled_.push_back(0);
  if (request.words[0] == "XREAD" && promises_.stays)
    simulation_.waits.expect_every_entry(number_in(request.words));
  for (const Step& step : request.steps) {
    if (step.write == 0 || request.kind == Request::Kind::kExec) continue;
    unanswered_.push_back(step.write);
    unsettled_.push_back(step.write);
  }
  settle();
}

void StatefulJudge::settle() {
  for (; !unsettled_.empty() && unsettled_.front() != 0; unsettled_.pop_front())
    simulation_.ledger.expect(unsettled_.front(), state_.context);
}

// --- replies -------------------------------------------------------------------------------------

bool StatefulJudge::on_reply(const Request& request, const resp::Value& reply) {
  if (std::exchange(first_of_batch_, false)) check_cache(request);
  const bool fitting = fits(request, reply);
  if (changes_context(request)) unsettled_.pop_front();
  settle();
  if (request.words[0] == "WATCH") sent_watch_ = true;
  if (request.kind != Request::Kind::kExec) return fitting;
  queued_.clear();
  sent_watch_ = false;
  state_.watch.reset();
  return fitting;
}

// Fails the run if reads of a tracked key have returned two different values, and no invalidation
// has come. In a Redis Cluster, azimuth may hold an invalidation back until the replies in flight
// are delivered. So the check waits for the first reply of the next batch.
void StatefulJudge::check_cache(const Request& request) {
  for (const auto& [key, values] : cached_) {
    if (values.size() < 2) continue;
    fail("I7", request,
         "is answered before " + std::string(kItemNames[key.second]) + " is invalidated");
  }
}

bool StatefulJudge::fits(const Request& request, const resp::Value& reply) {
  if (reply.type == '>' && !request.words[0].ends_with("SUBSCRIBE")) return false;
  if (reply.is_error()) return take_error(request, reply.text);
  // Permissions are not checked here, because in a Redis Cluster a denial comes only at EXEC.
  if (request.kind == Request::Kind::kQueued) {
    queued_.push_back(request);
    return reply.is_status("QUEUED");
  }
  if (request.kind == Request::Kind::kExec && is_nil(reply)) {
    refuse(request);
    return sent_watch_;
  }
  if (!allows(request)) fail("I9", request, "is not denied");
  if (request.kind == Request::Kind::kExec) return take_exec(request, reply);
  return request.kind == Request::Kind::kSingle ? take_data(request, reply)
                                                : take_setting(request, reply);
}

bool StatefulJudge::take_error(const Request& request, std::string_view error) {
  const bool forgot =
      has_loaded_ && script_in(request) == &kSetScript && error.starts_with("NOSCRIPT ");
  if (promises_.stays && (forgot || shows_trouble(error)))
    fail("I16", request, "gets " + std::string(error));
  // Whether or not such an UNWATCH has run, its watch has ended with the connection.
  if (request.words[0] == "UNWATCH" && error.contains(" azimuth: ")) state_.watch.reset();
  if (error.starts_with("UNCERTAIN azimuth:")) {
    for (const Step& step : request.steps) std::erase(unanswered_, step.write);
    return true;
  }
  if (script_in(request) == &kErrorScript && error == request.words.back()) {
    take_ack(request.steps[0]);
    return true;
  }
  refuse(request);
  if (error.find("NOPERM ") != std::string_view::npos) {
    if (allows(request)) fail("I9", request, "is denied");
    return true;
  }
  if (error.starts_with("WRONGPASS ")) return logs_in(request) && !has_right_password(request);
  if (error.starts_with("NOSCRIPT ")) return request.words[0] == "EVALSHA";
  if (error.starts_with("ERR azimuth: there is no primary")) return request.words[0] == "AZIMUTH";
  // If the server recovers before azimuth's check, the refusal looks like the script's own result.
  if (error == "CLUSTERDOWN The cluster is down")
    return script_in(request) != nullptr && simulation_.ledger.accepted_empty(request);
  return says_not_run(error) || is_from_obstacle(simulation_, error);
}

void StatefulJudge::refuse(const Request& request) {
  for (const Step& step : request.steps) {
    if (step.write != 0) simulation_.ledger.on_refused(machine_, step.write);
    std::erase(unanswered_, step.write);
  }
}

void StatefulJudge::take_ack(const Step& step) {
  std::erase(unanswered_, step.write);
  if (!simulation_.ledger.on_acked(machine_, step.write)) return;
  order_.on_acked(simulation_, machine_, step);
  written_[{state_.context.database, step.key}] = step.write;
}

bool StatefulJudge::take_exec(const Request& request, const resp::Value& reply) {
  if (reply.elements.size() != request.steps.size() || queued_.size() != request.steps.size())
    return false;
  if (state_.watch) check_watch(request.steps[0].write);
  for (std::size_t i = 0; i < queued_.size(); ++i) {
    const resp::Value& each = reply.elements[i];
    if (!(each.is_error() ? take_error(queued_[i], each.text) : take_data(queued_[i], each)))
      return false;
  }
  return true;
}

// Fails if the watched key changed before the transaction ran. `write` is the transaction's first
// write.
void StatefulJudge::check_watch(WriteId write) {
  const std::vector<ItemStore::Version>& versions = simulation_.items.versions(state_.watch->key);
  const auto next =
      std::ranges::find(versions, state_.watch->value, &ItemStore::Version::write) + 1;
  if (next != versions.end() && simulation_.ledger.ran_before(next->write, write))
    fail("I7", queued_[0],
         "runs, though " + std::to_string(next->write) + " has changed a watched key");
}

bool StatefulJudge::take_data(const Request& request, const resp::Value& reply) {
  const Step& step = request.steps[0];
  if (request.words[0] == "XREAD") return take_entries(request, reply);
  if (step.write == 0) return take_value(request, reply);
  const bool pops = request.words[0] == "BLPOP";
  if (pops && is_nil(reply)) {
    refuse(request);
    return has_timed_out(request);
  }
  take_ack(step);
  if (request.words[0] == "XADD") return reply.text.ends_with("-0");
  if (!pops) return request.words[0] == "SET" ? reply.is_status("OK") : reply.type == ':';
  return reply.elements.size() == 2 && reply.elements[0].text == request.words[1] &&
         reply.elements[1].text == value_of(simulation_.items.popped_by(step.write));
}

// Checks a read. The key must have had the value at some time since the request was sent. The value
// must not predate the connection's earlier writes, or come from one of its later writes.
bool StatefulJudge::take_value(const Request& request, const resp::Value& reply) {
  const WriteId value = write_in(reply.text);
  if (value == 0 ? !is_nil(reply) : std::ranges::count(unanswered_, value) != 0) return false;
  const ItemStore::Key key = {state_.context.database, request.steps[0].key};
  const std::vector<ItemStore::Version>& versions = simulation_.items.versions(key);
  const auto found = std::ranges::find(versions, value, &ItemStore::Version::write);
  if (found == versions.end()) {
    fail("I9", request, "shows " + std::to_string(value) + " of another key or database");
    return false;
  }
  if (found + 1 != versions.end() && (found + 1)->since < request.asked) return false;
  if (written_[key] != 0 && simulation_.ledger.ran_before(value, written_[key])) return false;
  if (state_.tracking && state_.resp3 && request.words[0] == "GET") cached_[key].insert(value);
  return true;
}

bool StatefulJudge::take_entries(const Request& request, const resp::Value& reply) {
  if (is_nil(reply)) return has_timed_out(request);
  if (reply.type != (state_.resp3 ? '%' : '*') || reply.elements.empty()) return false;
  const std::vector<resp::Value>& stream = (state_.resp3 ? reply : reply.elements[0]).elements;
  if (stream.size() != 2 || stream[0].text != request.words[6]) return false;
  const std::vector<ItemStore::Version>& all =
      simulation_.items.entries({state_.context.database, request.steps[0].key});
  auto next = all.end();
  for (const resp::Value& entry : stream[1].elements) {
    const WriteId id = write_in(entry.elements.at(1).elements.at(1).text);
    if (&entry == stream[1].elements.data())
      next = std::ranges::find(all, id, &ItemStore::Version::write);
    if (next == all.end() || next->write != id || next->since < request.asked) return false;
    ++next;
  }
  return !stream[1].elements.empty();
}

bool StatefulJudge::take_setting(const Request& request, const resp::Value& reply) {
  const std::vector<std::string>& words = request.words;
  if (words[0] == "AUTH" || words[0] == "HELLO") return take_login(request, reply);
  if (words[0].ends_with("SUBSCRIBE")) return take_confirmation(request, reply);
  if (words[0] == "SCAN") return reply.elements.size() == 2;
  has_loaded_ = has_loaded_ || words[0] == "SCRIPT";
  if (words[0] == "SCRIPT") return reply.text == script_named(words[2])->sha;
  if (words[0] == "PING" && state_.channel && !state_.resp3)
    return reply.elements.size() == 2 && reply.elements[1].text == words[1];
  if (words[0] == "PING") return reply.text == words[1];
  if (words[0] == "AZIMUTH" && words[1] == "ERRORS") hears_errors_ = words[2] == "on";
  if (words[0] == "SELECT") state_.context.database = std::stoul(words[1]);
  if (words[0] == "UNWATCH") {
    state_.watch.reset();
    sent_watch_ = false;
  }
  if (words[0] == "WATCH") {
    const ItemStore::Key key = {state_.context.database, request.steps[0].key};
    state_.watch = {key, simulation_.items.get(key)};
  }
  if (words[0] == "CLIENT" && words[1] == "TRACKING") {
    state_.tracking = words[2] == "ON";
    cached_.clear();
  }
  return reply.is_status("OK");
}

bool StatefulJudge::take_login(const Request& request, const resp::Value& reply) {
  if (logs_in(request)) {
    if (!has_right_password(request)) fail("I9", request, "logs in with a wrong password");
    state_.context.user = user_in(request);
  }
  if (request.words[0] == "AUTH") return reply.is_status("OK");
  state_.resp3 = request.words[1] == "3";
  cached_.clear();
  return reply.type == (state_.resp3 ? '%' : '*') && reply.elements.size() == 14;
}

bool StatefulJudge::take_confirmation(const Request& request, const resp::Value& reply) {
  const bool adds = request.words[0] == "SUBSCRIBE";
  if (!adds) check_heard(request.asked);
  state_.channel = adds ? item_named(request.words[1]) : std::nullopt;
  if (state_.channel) next_message_ = simulation_.items.messages(*state_.channel).size();
  return reply.type == (state_.resp3 ? '>' : '*') && reply.elements.size() == 3 &&
         reply.elements[0].text == (adds ? "subscribe" : "unsubscribe") &&
         reply.elements[1].text == request.words[1] && reply.elements[2].text == (adds ? "1" : "0");
}

// --- pushes --------------------------------------------------------------------------------------

bool StatefulJudge::on_push(const resp::Value& frame) {
  if (frame.type != (state_.resp3 ? '>' : '*') || frame.elements.size() < 2) return false;
  if (frame.elements[0].text == "message") {
    take_message(frame);
    return true;
  }
  if (frame.elements[0].text != "invalidate") return false;
  const resp::Value& keys = frame.elements[1];
  std::erase_if(cached_, [&](const auto& each) {
    const std::string_view name = kItemNames[each.first.second];
    return keys.type == '_' || std::ranges::count(keys.elements, name, &resp::Value::text) != 0;
  });
  return true;
}

void StatefulJudge::take_message(const resp::Value& frame) {
  const WriteId id = write_in(frame.elements.back().text);
  const WriteId before = std::exchange(last_message_, id);
  const auto wrong = [&](const std::string& what) {
    simulation_.fail(machine_, "I7", "message " + std::to_string(id) + " " + what);
  };
  if (!state_.channel || simulation_.items.channel_of(id) != state_.channel ||
      item_named(frame.elements[1].text) != state_.channel) {
    wrong("comes to a client that has not subscribed to it");
  } else if (!simulation_.ledger.ran_before(before, id)) {
    wrong("comes after " + std::to_string(before));
  } else {
    const std::vector<ItemStore::Version>& all = simulation_.items.messages(*state_.channel);
    const auto found = std::ranges::find(all, id, &ItemStore::Version::write);
    // Azimuth learns of a demotion only afterwards. The missed message stays due, so the run fails
    // if the subscriber hears a primary again, or is told that it has unsubscribed.
    awaits_disconnect_ = found->heard_at_replica && first_missed(found->since) != 0;
    if (awaits_disconnect_) return;
    check_heard(found->since);
    next_message_ = static_cast<std::size_t>(found - all.begin()) + 1;
  }
}

// Returns the first message from before `until` that the subscriber is owed, or 0 if there is none.
WriteId StatefulJudge::first_missed(Time until) {
  if ((hears_errors_ && !promises_.hears_all) || !state_.channel) return 0;
  const std::vector<ItemStore::Version>& all = simulation_.items.messages(*state_.channel);
  // A PUBLISH that azimuth has given up may still run at the former primary, after its demotion.
  const auto may_be_missed = [this](const ItemStore::Version& message) {
    return message.one_sided || (message.at_replica && !simulation_.ledger.is_acked(message.write));
  };
  while (next_message_ < all.size() && may_be_missed(all[next_message_])) ++next_message_;
  if (next_message_ >= all.size() || all[next_message_].since >= until) return 0;
  return all[next_message_].write;
}

// Checks that the subscriber has received every message that was published before `until`.
void StatefulJudge::check_heard(Time until) {
  const WriteId missed = first_missed(until);
  if (missed == 0) return;
  simulation_.fail(machine_, "I16",
                   "session " + std::to_string(promises_.session) +
                       " stays subscribed, and misses message " + std::to_string(missed));
}

}  // namespace azimuth::sim
