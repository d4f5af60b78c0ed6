#include "proxy/shards/joins.h"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <utility>
#include <vector>

#include "session/reply_framer.h"
#include "session/reply_writer.h"

namespace azimuth::shards {
namespace {

bool is_failure(std::string_view part) { return part.starts_with('-'); }

void reject(std::string_view part, std::string& out) {
  out = is_failure(part) ? part : kOddPartReply;
}

template <class Test>
void join_preferring(Parts parts, std::string& out, Test preferred) {
  const auto found = std::ranges::find_if(parts, preferred);
  out = found != parts.end() ? *found : parts.front();
}

}  // namespace

bool is_nil(std::string_view reply) {
  return reply == "$-1\r\n" || reply == "*-1\r\n" || reply == "_\r\n";
}

void join_values(Parts parts, std::string& out) {
  constexpr std::string_view kOne = "*1\r\n";
  append_array(out, parts.size());
  for (const std::string_view part : parts) {
    if (!part.starts_with(kOne)) return reject(part, out);
    out += part.substr(kOne.size());
  }
}

void join_lists(Parts parts, std::string& out) {
  uint64_t elements = 0;
  char type = 0;
  for (const std::string_view part : parts) {
    if (is_nil(part)) continue;
    ReplyReader reader(part);
    ReplyElement list;
    if (!reader.next(list) || !list.is_aggregate() || (type != 0 && type != list.type)) {
      return reject(part, out);
    }
    type = list.type;
    elements += list.children;
    out += reader.rest();
  }
  if (type == 0) return join_first(parts, out);
  out = type + std::to_string(type == '%' ? elements / 2 : elements) + "\r\n" + out;
}

void join_taken(Parts parts, std::string& out) {
  std::vector<std::string_view> taken;
  std::ranges::copy_if(parts, std::back_inserter(taken),
                       [](std::string_view part) { return !is_failure(part) && !is_nil(part); });
  join_lists(taken.empty() ? parts : Parts(taken), out);
}

void join_sum(Parts parts, std::string& out) {
  uint64_t sum = 0;
  for (const std::string_view part : parts) {
    ReplyElement count;
    if (!ReplyReader(part).next(count) || count.type != ':') return reject(part, out);
    sum += static_cast<uint64_t>(count.integer);
  }
  append_integer(out, static_cast<int64_t>(sum));
}

void join_named_sums(Parts parts, std::string& out) {
  std::vector<std::pair<std::string_view, uint64_t>> sums;
  for (const std::string_view& part : parts) {
    ReplyReader reader(part);
    ReplyElement list, name, count;
    if (!reader.next(list) || list.type != '*') return reject(part, out);
    if (&part == parts.data()) sums.resize(list.children / 2);
    if (list.children != 2 * sums.size()) return reject(part, out);
    for (auto& each : sums) {
      if (!reader.read(name, count) || count.type != ':') return reject(part, out);
      each = {name.text, each.second + static_cast<uint64_t>(count.integer)};
    }
  }
  append_array(out, 2 * sums.size());
  for (const auto& [name, sum] : sums) {
    append_bulk(out, name);
    append_integer(out, static_cast<int64_t>(sum));
  }
}

void join_first(Parts parts, std::string& out) { join_preferring(parts, out, is_failure); }

void join_writes(Parts parts, std::string& out) {
  const bool counts = parts.front().starts_with(':') && std::ranges::none_of(parts, is_failure);
  counts ? join_sum(parts, out) : join_changes(parts, out);
}

void join_changes(Parts parts, std::string& out) {
  const auto uncertain = [](std::string_view part) { return part.starts_with("-UNCERTAIN "); };
  const auto failed = std::ranges::find_if(parts, is_failure);
  if (failed == parts.end()) return join_first(parts, out);
  if (uncertain(*failed) || std::ranges::all_of(parts, is_failure)) {
    return join_preferring(parts, out, uncertain);
  }
  out = "-UNCERTAIN azimuth: the command ran in only some of its parts; another got: ";
  out += failed->substr(1);
}

void join_replicated(Parts parts, std::string& out) {
  std::vector<std::string_view> counted(parts.begin(), parts.end());
  for (const std::string_view needless : {"-READONLY", "-ERR Library not found"}) {
    const auto matches = [&](std::string_view part) { return part.starts_with(needless); };
    if (!std::ranges::all_of(counted, matches)) std::erase_if(counted, matches);
  }
  join_changes(counted, out);
}

void join_all_true(Parts parts, std::string& out) {
  std::vector<bool> all;
  for (const std::string_view& part : parts) {
    ReplyReader reader(part);
    ReplyElement element;
    if (!reader.next(element) || element.type != '*') return reject(part, out);
    if (&part == parts.data()) all.assign(element.children, true);
    if (element.children != all.size()) return reject(part, out);
    for (auto&& each : all) each = reader.next(element) && element.integer != 0 && each;
  }
  append_array(out, all.size());
  for (const bool each : all) append_integer(out, each ? 1 : 0);
}

void join_any_value(Parts parts, std::string& out) {
  join_preferring(parts, out, [](std::string_view part) { return !is_nil(part); });
}

void join_kill(Parts parts, std::string& out) {
  join_preferring(parts, out, [](std::string_view part) { return !part.starts_with("-NOTBUSY"); });
}

void join_raw(Parts parts, std::string& out) {
  for (const std::string_view part : parts) out += part;
}

void join_all(Parts parts, std::string& out) {
  std::ranges::any_of(parts, is_failure) ? join_first(parts, out) : join_raw(parts, out);
}

}  // namespace azimuth::shards
