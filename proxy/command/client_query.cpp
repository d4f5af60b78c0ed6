#include "proxy/command/client_query.h"

#include <algorithm>
#include <charconv>
#include <map>

#include "health/base/wire.h"
#include "session/words.h"

namespace azimuth {
namespace {

// The size of each process's range of client ids. It is enough for 1,000 new connections a second
// for 35 years.
constexpr std::uint64_t kIdsPerBoot = std::uint64_t{1} << 40U;
constexpr std::uint64_t kFirstIds = std::uint64_t{1} << 52U;
static_assert(kIdsPerBoot + kFirstIds + kIdsPerBoot <= std::uint64_t{1} << 53U);

std::int64_t leading_id(std::string_view line) {
  std::int64_t id = 0;
  if (line.starts_with("id=")) std::from_chars(line.data() + 3, line.data() + line.size(), id);
  return id;
}

}  // namespace

std::uint64_t first_client_id(std::uint64_t boot) { return kIdsPerBoot + boot % kFirstIds; }

bool ClientQuery::concerns_node(std::uint64_t boot) const {
  const auto first = static_cast<std::int64_t>(first_client_id(boot));
  const auto id = std::lower_bound(ids.begin(), ids.end(), first);
  return ids.empty() || (id != ids.end() && static_cast<std::uint64_t>(*id - first) < kIdsPerBoot);
}

bool ClientQuery::concerns_client(std::uint64_t id) const {
  return ids.empty() || std::binary_search(ids.begin(), ids.end(), static_cast<std::int64_t>(id));
}

ClientQuery ClientQuery::with(ClientAction other) const {
  ClientQuery query = *this;
  query.action = other;
  if (other == ClientAction::kLocate) {
    query.filter = {};
    query.filter.skip_self = false;
    query.filter.addr = filter.addr;
    query.filter.laddr = filter.laddr;
  }
  return query;
}

Result<ClientQuery> parse_client_query(std::span<const std::string_view> words, std::uint64_t asker,
                                       std::uint64_t epoch) {
  ClientQuery query;
  if (same_word(words[1], "kill")) {
    const auto filter = parse_client_kill(words);
    if (!filter) return filter.error();
    query.action = ClientAction::kKill;
    query.filter = *filter;
    query.ids = filter->ids;
  } else if (same_word(words[1], "unblock")) {
    const auto request = parse_client_unblock(words);
    if (!request) return request.error();
    query.action = ClientAction::kUnblock;
    query.filter.flags.push_back('b');
    query.ids.push_back(request->id);
  } else {
    const auto request = parse_client_list(words);
    if (!request) return request.error();
    query.filter = request->filter;
    query.ids = request->ids.empty() ? request->filter.ids : request->ids;
  }
  std::sort(query.ids.begin(), query.ids.end());
  query.asker = asker;
  query.epoch = epoch;
  query.words.assign(words.begin(), words.end());
  return query;
}

std::string encode(const ClientQuery& query) {
  WireWriter out;
  out.u8(static_cast<std::uint8_t>(query.action));
  out.number(query.asker);
  out.number(query.epoch);
  out.number(query.words.size());
  for (const std::string& word : query.words) out.text(word);
  return out.take();
}

std::optional<ClientQuery> decode_client_query(std::string_view bytes) {
  WireReader in(bytes);
  const auto action = static_cast<ClientAction>(in.u8());
  const std::uint64_t asker = in.number();
  const std::uint64_t epoch = in.number();
  std::vector<std::string_view> words(in.number(bytes.size()));
  for (std::string_view& word : words) word = in.text(bytes.size());
  if (!in.ok() || words.size() < 2) return std::nullopt;
  const auto query = parse_client_query(words, asker, epoch);
  const bool only_looks = action == ClientAction::kFind || action == ClientAction::kLocate;
  if (!query || (action != query->action && !only_looks)) return std::nullopt;
  return query->with(action);
}

std::vector<std::string_view> answer_lines(std::string_view text) {
  std::vector<std::string_view> lines;
  for (auto end = text.find('\n'); end != std::string_view::npos; end = text.find('\n')) {
    lines.push_back(text.substr(0, end + 1));
    text.remove_prefix(end + 1);
  }
  return lines;
}

std::string order_client_list(std::string_view lines, std::span<const std::int64_t> ids) {
  std::multimap<std::int64_t, std::string_view> by_id;
  for (const std::string_view line : answer_lines(lines)) by_id.emplace(leading_id(line), line);
  std::string text;
  if (ids.empty()) {
    text.reserve(lines.size());
    for (const auto& [id, line] : by_id) text += line;
  }
  for (const std::int64_t id : ids) {
    if (const auto found = by_id.find(id); found != by_id.end()) text += found->second;
  }
  return text;
}

}  // namespace azimuth
