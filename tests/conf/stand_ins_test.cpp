#include "conf/stand_ins.h"

#include "conf/plain_text.h"
#include "conf/settings_document.h"
#include "tests/catch.h"

namespace azimuth::stand_ins_test {
namespace {

SettingsDocument document_of(const std::string& text) {
  const auto no_advice = [](std::string_view, std::string_view, std::string_view) {
    return std::string();
  };
  return read_document(text, {}, no_advice);
}

// toml++ classifies characters in blocks of 1,018 code points, starting at U+00A0. Returns a
// character from each end of each block.
std::vector<std::string> letters_of_every_block() {
  std::vector<std::string> letters;
  for (std::uint32_t first = 0xA0; first < 0x10400; first += 1018) {
    for (const std::uint32_t code : {first + 1, first + 1017}) {
      if (code < 0xD800 || code > 0xDFFF) append_utf8(letters.emplace_back(), code);
    }
  }
  return letters;
}

TEST_CASE("any letter outside of a string is an error at its place") {
  for (const std::string& letter : letters_of_every_block()) {
    CAPTURE(letter);
    const SettingsDocument document = document_of("'\u00E9' = 1 " + letter);
    REQUIRE(document.errors.size() == 1);
    CHECK(document.errors[0].at.column == 9);
    CHECK_FALSE(read_value(letter));
  }
}

TEST_CASE("any letter is kept in tables, keys and strings, also behind a line-ending backslash") {
  for (const std::string& letter : letters_of_every_block()) {
    CAPTURE(letter);
    std::string text = "['@']\n'@' = \"\"\"\\\n  @\"\"\" # @";
    for (std::size_t at; (at = text.find('@')) != std::string::npos;) text.replace(at, 1, letter);
    const SettingsDocument document = document_of(text);
    REQUIRE(document.entries.size() == 1);
    CHECK(document.entries[0].section == letter);
    CHECK(document.entries[0].key == letter);
    CHECK(document.entries[0].value.text == letter);
  }
}

TEST_CASE("an error names the letter, not its stand-in") {
  CHECK_THAT(document_of("\u00E9 = 1").errors.at(0).message, Catch::Contains("saw '\u00E9'"));
  CHECK(message_without_stand_ins("saw '\\U000D00E9'") == "saw '\\u00E9'");
}

TEST_CASE("what is not UTF-8 gets no stand-in") {
  for (const std::string_view bytes : {"\xC3", "\xC3z", "\xA9", "\xE0\x83\xA9", "\xFF"}) {
    CHECK(with_stand_ins(bytes) == bytes);
  }
}

}  // namespace
}  // namespace azimuth::stand_ins_test
