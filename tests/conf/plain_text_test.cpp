#include "conf/plain_text.h"

#include <string>

#include "tests/catch.h"
#include "tests/conf/settings_texts.h"

namespace azimuth::plain_text_test {
namespace {

// The same sample text ("é€😀" and some ASCII) in UTF-16, which some Windows editors write, and in
// UTF-8.
constexpr char16_t kLetters[] = u"a=\u00E9\u20AC\U0001F600\n";
constexpr std::string_view kUtf8 = "a=\u00E9\u20AC\U0001F600\n";

std::string utf16(std::u16string_view text, bool little) {
  std::string bytes;
  for (const char16_t unit : text) {
    const char low = static_cast<char>(unit & 0xFF);
    const char high = static_cast<char>(unit >> 8);
    bytes += little ? low : high;
    bytes += little ? high : low;
  }
  return bytes;
}

TEST_CASE("a text is read in the encodings that editors write") {
  CHECK(utf8_text(kUtf8) == kUtf8);
  CHECK(utf8_text("\xEF\xBB\xBF" + std::string(kUtf8)) == kUtf8);
  for (const bool little : {true, false}) {
    CHECK(utf8_text(utf16(u"\uFEFF", little) + utf16(kLetters, little)) == kUtf8);
    CHECK(utf8_text(utf16(kLetters, little)) == kUtf8);
  }
  CHECK(utf8_text("") == "");
  CHECK(utf8_text("a") == "a");
  CHECK(utf8_text("\xFF\xFE") == "");
}

TEST_CASE("what is no text stays what it is, or has its place marked") {
  CHECK(utf8_text("caf\xE9") == "caf\xE9");
  // The text ends with the first half of a surrogate pair.
  const std::string half = utf16(u"a", true) + std::string("\x3D\xD8", 2);
  CHECK(utf8_text(half) == "a\uFFFD");
  CHECK(utf8_text(half + "x") == "a\uFFFD");
}

TEST_CASE("settings in UTF-16 are settings") {
  std::u16string text;
  for (const char c : kWhole) text += static_cast<char16_t>(c);
  CHECK(parsed(utf16(u"\uFEFF" + text, true)) == parsed(kWhole));
}

TEST_CASE("blanks and quotes around a text come off") {
  CHECK(trimmed(" \t a b\r\n\n") == "a b");
  CHECK(trimmed(" \n") == "");
  CHECK(without_quotes("\u201Ca\u201D") == "a");
  CHECK(without_quotes("\u201Ea\u201C") == "a");
  CHECK(without_quotes("\"a\"") == "a");
  CHECK(without_quotes("a") == "a");
  CHECK(has_typographic_quotes("\u201Ca\u201D"));
  CHECK_FALSE(has_typographic_quotes("\"a\""));
}

}  // namespace
}  // namespace azimuth::plain_text_test
