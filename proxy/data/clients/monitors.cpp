#include "proxy/data/clients/monitors.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "health/base/wire.h"
#include "proxy/base/log.h"
#include "proxy/data/connections/dedicated_upstream.h"
#include "proxy/data/worker.h"
#include "session/monitor_line.h"

namespace azimuth {
namespace {

// A request for another node's MONITOR lines consists of this byte and a cursor into that node's
// ReadLog. The answer holds the next cursor, a flag for dropped lines, and the lines.
constexpr uint8_t kMonitorQuestion = 'M';
constexpr uint64_t kMonitorWaitMsMax = 1000;
constexpr uint64_t kListNodesEveryMs = 1000;
constexpr uint64_t kAskFailingEveryMs = 2000;
constexpr size_t kNodesAskedPerTickMax = 32;
constexpr size_t kUnshownBytesMax = 2 * ReadLog::kBytesMax;

void log_incomplete(std::string_view node, std::string_view reason) {
  log_warning("monitor_incomplete", {{"node", node}, {"reason", reason}});
}

Monitors::Shown show_on_own_connection(Worker& worker, Client& client, std::string_view lines) {
  using Shown = Monitors::Shown;
  if (client.dedicated == nullptr || !client.dedicated->monitors()) {
    return client.wait != Wait::kNone || client.resuming ? Shown::kLater : Shown::kEnded;
  }
  if (client.close_after_flush) return Shown::kEnded;
  // Drop the lines while azimuth is not reading the monitor's connection to Redis. Azimuth would
  // not notice if Redis had deleted the monitor's user and closed that connection.
  if (client.dedicated->paused()) {
    if (!lines.empty()) log_incomplete(worker.settings().node.id, "a monitor reads too slowly");
    return Shown::kYes;
  }
  if (client.dedicated->amid_frame()) return Shown::kLater;
  if (!lines.empty()) worker.clients().reply(client, lines);
  return Shown::kYes;
}

}  // namespace

// --- monitors ----------------------------------------------------------------------------------

bool Monitors::add_or_wait(Client& client) {
  if (!worker_.backend().clustered()) return true;
  if (std::ranges::count(monitors_, client.self, &Monitor::client) != 0) return true;
  add(client, show_on_own_connection);
  if (worker_.peers().links() == nullptr || listed_) return true;
  waiting_.push_back(park(client, Wait::kMonitors));
  worker_.parking().wake_at(worker_.now_ms() + kMonitorWaitMsMax, waiting_.back());
  list_nodes();
  return false;
}

void Monitors::add(const Client& client, Show show) {
  remove(client);
  if (monitors_.empty()) cursor_ = 0;
  // Hand out the pending lines first, so that the new monitor sees no reads from before it started.
  take(worker_.settings().node.id, worker_.process().read_log.read(cursor_, worker_.now_ms()));
  monitors_.push_back({client.self, show});
}

void Monitors::remove(const Client& client) {
  std::erase_if(monitors_, [&client](const Monitor& each) { return each.client == client.self; });
}

void Monitors::take(std::string_view node, const ReadLog::Excerpt& excerpt) {
  if (node == worker_.settings().node.id) cursor_ = excerpt.cursor;
  bool gap = excerpt.gap;
  for (Monitor& each : monitors_) {
    const bool fits = each.lines.size() + excerpt.lines.size() <= kUnshownBytesMax;
    if (fits) each.lines += excerpt.lines;
    gap = gap || !fits;
  }
  if (gap) log_incomplete(node, "reads came faster than a monitor took them");
}

void Monitors::deliver() {
  if (monitors_.empty()) return;
  take(worker_.settings().node.id, worker_.process().read_log.read(cursor_, worker_.now_ms()));
  for (Monitor& each : monitors_) {
    Client* const client = worker_.client(each.client);
    const Shown shown = client != nullptr ? each.show(worker_, *client, each.lines) : Shown::kEnded;
    if (shown == Shown::kYes) std::string().swap(each.lines);
    if (shown == Shown::kEnded) each.show = nullptr;
  }
  std::erase_if(monitors_, [](const Monitor& each) { return each.show == nullptr; });
}

void Monitors::on_tick() {
  if (worker_.index() == 0) worker_.process().read_log.free_if_unwanted(worker_.now_ms());
  deliver();
  if (monitors_.empty()) {
    sources_.clear();
    waiting_.clear();
    listed_ = false;
  } else if (worker_.peers().links() != nullptr) {
    if (worker_.now_ms() >= list_at_ms_) list_nodes();
    ask_nodes();
    end_waits();
  }
}

void Monitors::end_waits() {
  const auto tried = [](const auto& each) { return each.second.tried; };
  if (listed_ && std::ranges::all_of(sources_, tried)) worker_.parking().wake_all(waiting_);
}

// --- the other nodes ---------------------------------------------------------------------------

void Monitors::list_nodes() {
  list_at_ms_ = worker_.now_ms() + kListNodesEveryMs;
  worker_.process().list_peers([this](std::vector<PeerNode> nodes) {
    worker_.post([this, nodes = std::move(nodes)](Worker&) {
      std::map<std::string, Source> before = std::exchange(sources_, {});
      for (const PeerNode& node : nodes) {
        const Source& known = before[node.id];
        sources_[node.id] = known.node.boot == node.boot ? known : Source{node};
      }
      if (std::exchange(listed_, true)) return;
      ask_nodes();
      end_waits();
    });
  });
}

// There may be hundreds of sidecars (nodes without a Redis), so each tick asks only the nodes that
// have waited longest.
void Monitors::ask_nodes() {
  std::vector<Source*> due;
  for (auto& [id, source] : sources_) {
    if (source.due_ms <= worker_.now_ms()) due.push_back(&source);
  }
  std::sort(due.begin(), due.end(), [](auto* a, auto* b) { return a->due_ms < b->due_ms; });
  due.resize(std::min(due.size(), kNodesAskedPerTickMax));
  for (Source* source : due) {
    source->due_ms = UINT64_MAX;
    WireWriter question;
    question.u8(kMonitorQuestion);
    question.number(source->cursor);
    worker_.peers().links()->asker().ask(
        {source->node}, question.take(),
        [this, node = source->node, cursor = source->cursor](const NodeAnswers& answers) {
          on_answer(node, cursor, answers);
        });
  }
}

void Monitors::on_answer(const PeerNode& node, uint64_t cursor, const NodeAnswers& answers) {
  const auto found = sources_.find(node.id);
  if (found == sources_.end()) return;
  Source& source = found->second;
  // Ignore a stale answer, such as one that was requested for an earlier monitor.
  if (source.node.boot != node.boot || source.cursor != cursor) return;
  WireReader in(answers.given.empty() ? std::string_view() : answers.given.front().text);
  ReadLog::Excerpt excerpt;
  excerpt.cursor = in.number();
  excerpt.gap = in.boolean();
  excerpt.lines = in.text(ReadLog::kBytesMax);
  source.tried = true;
  source.due_ms = worker_.now_ms() + (in.ok() ? 0 : kAskFailingEveryMs);
  if (in.ok()) {
    source.cursor = excerpt.cursor;
    take(node.id, excerpt);
    deliver();
  } else if (!source.failing) {
    log_incomplete(node.id, "it does not answer, or runs an older release");
  }
  source.failing = !in.ok();
  end_waits();
}

// --- reads -------------------------------------------------------------------------------------

bool Monitors::recording() const { return worker_.process().read_log.wanted(worker_.now_ms()); }

void Monitors::record(ClientRef reader, std::string_view request) {
  const Client* const client = worker_.client(reader);
  if (client == nullptr || request.empty()) return;
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  std::string line;
  append_monitor_line(line, std::chrono::duration_cast<std::chrono::microseconds>(now).count(),
                      client->session.db, client->wire.peer_text(), args_of(request));
  worker_.process().read_log.append(line);
}

bool Monitors::answer(std::string_view question, const Answerer::Respond& respond) {
  WireReader in(question);
  const bool is_ours = in.u8() == kMonitorQuestion;
  const uint64_t cursor = in.number();
  if (!is_ours || !in.ok()) return false;
  return worker_.post([cursor, respond](Worker& worker) {
    const ReadLog::Excerpt excerpt = worker.process().read_log.read(cursor, worker.now_ms());
    WireWriter out;
    out.number(excerpt.cursor);
    out.boolean(excerpt.gap);
    out.text(excerpt.lines);
    respond(out.take());
  });
}

}  // namespace azimuth
