#include "proxy/shards/search.h"

#include <charconv>
#include <cmath>

#include "proxy/shards/joins.h"
#include "session/reply_framer.h"
#include "session/reply_writer.h"
#include "session/request_framer.h"
#include "session/words.h"

namespace azimuth::shards {
namespace {

using Words = std::span<const std::string_view>;

constexpr double kTimeoutSecondsMax = 9e15;

// The command that does the same without blocking; empty if `row` is no search.
std::string_view prompt_name(const CommandRow& row) {
  using enum CommandId;
  if (is_any(row, kBlpop, kBrpop, kBzpopmin, kBzpopmax, kBlmpop, kBzmpop))
    return row.name.substr(1);
  return is_any(row, kLmpop, kZmpop, kXread, kXreadgroup) ? row.name : std::string_view();
}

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

// `options` end with STREAMS. All but BLOCK are kept.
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

bool is_search(const CommandRow& row) { return !prompt_name(row).empty(); }

Result<Search> Search::parse(const CommandRow& row, Words args, Words keys) {
  Search search;
  search.keys.assign(keys.begin(), keys.end());
  search.before.emplace_back(prompt_name(row));
  if (row.handling == Handling::kBlockingIfAsked) {
    const Words ids = args.last(keys.size());
    search.ids.assign(ids.begin(), ids.end());
    return with_stream_options(std::move(search),
                               args.subspan(1, args.size() - 1 - 2 * ids.size()));
  }
  if (!has_flag(row, kMovableKeys)) {
    search.names_key = false;
    return with_timeout(std::move(search), args.back());
  }
  const bool blocks = row.handling == Handling::kBlocking;
  const Words after = args.subspan((blocks ? 3 : 2) + keys.size());
  search.before.emplace_back("1");
  search.after.assign(after.begin(), after.end());
  if (blocks) return with_timeout(std::move(search), args[1]);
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
