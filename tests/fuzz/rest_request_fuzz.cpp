// Fuzzes REST requests. The input is read both as HTTP and as a JSON body, and its first byte
// chooses how it is split into pieces.
//
// An accepted request must yield exactly as many RESP commands as Commands::count() reports. Our
// JSON parser must agree with the nlohmann-json library. The result must also stay the same if
// Commands::move_out() takes partly built commands out of memory during parsing.
#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "proxy/rest/call.h"
#include "proxy/rest/response.h"
#include "proxy/rest/rules.h"
#include "session/request_framer.h"
#include "tests/fuzz/pieces.h"

namespace {

using namespace azimuth;
using namespace azimuth::fuzz;
using namespace azimuth::rest;
using Json = nlohmann::json;
using Words = std::vector<std::string_view>;

std::vector<Words> split_commands(std::string_view resp, std::uint64_t count) {
  is_idempotent(resp);
  std::vector<Words> all;
  for (RequestFrame frame; !resp.empty(); resp.remove_prefix(frame.size)) {
    ProtocolError error;
    AGREE(frame_request(resp.data(), resp.data() + resp.size(), kAuthenticatedLimits, frame,
                        error) == FrameStatus::kComplete);
    collect_args(frame, resp.data(), all.emplace_back());
    AGREE(encode_request(all.back()) == resp.substr(0, frame.size));
  }
  AGREE(count != 0 && all.size() == count);
  return all;
}

bool is_command(const Json& value) {
  return value.is_array() && !value.empty() &&
         std::all_of(value.begin(), value.end(),
                     [](const Json& each) { return each.is_primitive(); });
}

void compare_with_reference(const std::string& text, bool many, const Commands* ours) {
  // The reference parser, nlohmann-json, stops at a NUL byte. Ours must reject such input.
  if (text.find('\0') != std::string::npos) {
    AGREE(ours == nullptr);
    return;
  }
  if (ours == nullptr && !Json::accept(text)) return;
  Json list;
  try {
    (many ? list : list[0]) = Json::parse(text);
  } catch (const Json::exception& error) {
    // Unlike our parser, the reference rejects numbers too large for a double, and lone surrogates.
    AGREE(error.id == 406 || std::string_view(error.what()).find("surrogate") != std::string::npos);
    return;
  }
  const bool valid =
      list.is_array() && !list.empty() && std::all_of(list.begin(), list.end(), is_command);
  AGREE(valid == (ours != nullptr));
  if (!valid) return;
  const std::vector<Words> commands = split_commands(ours->in_memory(), list.size());
  for (size_t i = 0; i < commands.size(); ++i) {
    AGREE(commands[i].size() == list[i].size());
    for (size_t j = 0; j < commands[i].size(); ++j) {
      const std::string word(commands[i][j]);
      AGREE(list[i][j] == (list[i][j].is_string() ? Json(word) : Json::parse(word)));
    }
  }
}

void as_json(const std::string& text, unsigned choice) {
  const bool many = choice % 2 != 0;
  Scripts scripts;
  Commands whole(scripts), cut(scripts);
  JsonCommands at_once(whole), in_pieces(cut);
  at_once.begin(many);
  in_pieces.begin(many);
  const Exact exact(text.data(), text.size());
  const bool valid = at_once.feed({exact.begin(), exact.size}) && at_once.finish();
  std::string stored;
  const auto always = [] { return true; };
  feed_in_pieces(text, choice, always, [&](const char* p, size_t n) {
    in_pieces.feed({p, n});
    if (n % 3 != 0) return n;
    stored += cut.in_memory();
    cut.move_out();
    return n;
  });
  AGREE(in_pieces.finish() == valid);
  AGREE(valid || at_once.error() == in_pieces.error());
  const bool adapted = text.find("lua") != std::string::npos;
  if (!adapted && text.size() <= 4096) compare_with_reference(text, many, valid ? &whole : nullptr);
  if (!valid) return;
  Bytes restored;
  size_t at = 0;
  feed_in_pieces(stored, choice, always, [&](const char* p, size_t n) {
    cut.restore(at, {p, n}, restored);
    at += n;
    return n;
  });
  restored << cut.in_memory();
  split_commands(restored.view(), whole.count());
  AGREE(adapted || restored.view() == whole.in_memory());
}

// Checks that no request can inject a header line into the response, or make its JSON invalid.
void check_response(const HttpHead& request, const Failure& failure) {
  const std::string origins[] = {"http://a", "*"};
  Bytes head, body;
  write_head(head, {.status = failure.status}, request, origins);
  AGREE(head.view().find("\r\n\r\n") == head.size() - 4);
  for (size_t i = 1; i < head.size(); ++i) {
    AGREE((head.view()[i] == '\n') == (head.view()[i - 1] == '\r'));
  }
  write_error(body, failure.text);
  AGREE(Json::accept(std::string(body.view())));
}

void as_http(const std::string& text, unsigned choice) {
  using Event = HttpReader::Event;
  Scripts scripts;
  Call call(scripts);
  HttpReader reader;
  Event event = Event::kNeedMore;
  bool begun = false, wanted = false;
  const auto check = [&](const std::optional<Failure>& failure) {
    if (failure) check_response(reader.head(), *failure);
    wanted = !failure && call.kind() != CallKind::kBanner;
    return wanted;
  };
  const auto read = [&](const char* p, size_t n) {
    std::string_view input(p, n);
    while ((event = reader.next(input)) != Event::kNeedMore && event != Event::kFailed) {
      AGREE(begun == (event != Event::kHead));
      begun = event != Event::kEnd;
      if (event == Event::kHead && check(call.begin(reader.head()))) AGREE(!call.token().empty());
      if (event == Event::kBody && wanted) check(call.feed(reader.body()));
      if (event == Event::kEnd && wanted && check(call.finish())) {
        split_commands(call.commands().in_memory(), call.commands().count());
      }
    }
    AGREE(input.empty() || event == Event::kFailed);
    return n;
  };
  const auto more = [&] { return event != Event::kFailed; };
  choice % 4 == 0 ? read(text.data(), text.size()) : feed_in_pieces(text, choice, more, read);
  if (!more()) check(reader.failure());
}

}  // namespace

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer's name
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < 2) return 0;
  const std::string text(reinterpret_cast<const char*>(data + 1), size - 1);
  as_json(text, data[0]);
  as_http(text, data[0]);
  return 0;
}
