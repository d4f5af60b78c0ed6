// Fuzzes the translation of Redis's replies into REST responses. The response body must not depend
// on how the replies are split into pieces. A complete JSON body must be valid, and each
// server-sent event must be one line.
//
// The input's first byte chooses where to split. Its second byte chooses the kind of REST call
// (command, pipeline or transaction) and the response format.
#include <openssl/evp.h>

#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>

#include "proxy/rest/results.h"
#include "tests/fuzz/pieces.h"

namespace {

using namespace azimuth::fuzz;
using namespace azimuth::rest;
using Json = nlohmann::json;

template <class Translator>
void feed_both(Translator& at_once, Translator& in_pieces, const std::string& text, unsigned cuts) {
  const Exact exact(text.data(), text.size());
  at_once.feed({exact.begin(), exact.size});
  const auto always = [] { return true; };
  feed_in_pieces(text, cuts, always, [&](const char* p, size_t n) {
    in_pieces.feed({p, n});
    return n;
  });
  AGREE(at_once.error() == in_pieces.error());
}

// Translates the replies in `text` both at once and in pieces, and checks that the results agree.
// Returns the parsed response body, or a JSON null if the body is incomplete or is in RESP2 format.
Json as_results(const std::string& text, unsigned cuts, CallKind kind, Format format,
                size_t count) {
  Bytes whole, cut;
  Results at_once(whole), in_pieces(cut);
  at_once.begin(kind, format, count);
  in_pieces.begin(kind, format, count);
  feed_both(at_once, in_pieces, text, cuts);
  AGREE(at_once.done() == in_pieces.done() && at_once.broken() == in_pieces.broken());
  if (!at_once.done() || at_once.broken()) return {};
  AGREE(whole.view() == cut.view());
  if (format == Format::kResp2) {
    AGREE(text.starts_with(whole.view()));
    return {};
  }
  Json body = Json::parse(std::string(whole.view()));
  const bool aborted = kind == CallKind::kTransaction && at_once.most_trouble() != Trouble::kNone;
  AGREE(kind == CallKind::kCommand || aborted ? body.is_object() : body.size() == count);
  return body;
}

void as_value(const std::string& value, unsigned cuts) {
  const std::string bulk = "$" + std::to_string(value.size()) + "\r\n" + value + "\r\n";
  const auto check = [&](Format format, const Json& expected) {
    const Json body = as_results(bulk + bulk, cuts, CallKind::kPipeline, format, 2);
    AGREE(body.at(0).at("result") == expected && body.at(1) == body.at(0));
  };
  check(Format::kJson,
        Json::parse(Json(value).dump(-1, ' ', false, Json::error_handler_t::replace)));
  std::string base64(value.size() * 2 + 4, '\0');
  base64.resize(EVP_EncodeBlock(reinterpret_cast<unsigned char*>(base64.data()),
                                reinterpret_cast<const unsigned char*>(value.data()),
                                static_cast<int>(value.size())));
  check(Format::kBase64, base64);
}

void as_events(const std::string& text, unsigned cuts) {
  Bytes whole, cut;
  Events at_once(whole), in_pieces(cut);
  feed_both(at_once, in_pieces, text, cuts);
  AGREE(whole.view() == cut.view());
  for (std::string_view rest = whole.view(); !rest.empty();) {
    AGREE(rest.starts_with("data: "));
    const size_t end = rest.find_first_of("\r\n");
    if (end == std::string_view::npos) break;
    AGREE(rest.substr(end, 2) == "\n\n");
    rest.remove_prefix(end + 2);
  }
}

}  // namespace

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer's name
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size < 3) return 0;
  const std::string text(reinterpret_cast<const char*>(data + 2), size - 2);
  constexpr CallKind kKinds[] = {CallKind::kCommand, CallKind::kPipeline, CallKind::kTransaction};
  const CallKind kind = kKinds[data[1] % 3];
  const auto format = static_cast<Format>(data[1] / 3 % 3);
  // The REST API never answers a transaction in RESP2 format. This spare combination therefore
  // selects another test, which checks how `text` is encoded as a string value.
  if (kind == CallKind::kTransaction && format == Format::kResp2) {
    as_value(text, data[0]);
    return 0;
  }
  as_results(text, data[0], kind, format, kind == CallKind::kCommand ? 1 : data[1] / 9 + 1);
  as_events(text, data[0]);
  return 0;
}
