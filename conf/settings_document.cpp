// The only file that knows toml++.
#include "conf/settings_document.h"

#include <algorithm>
#include <set>

#include "conf/limits.h"
#include "conf/plain_text.h"
#include "conf/quoted.h"
#include "conf/stand_ins.h"
#include "conf/units.h"

// Without exceptions, header only, and with nesting bounded well below what a stack holds: no key
// of ours nests deeper than a list in a table. The library's assertions are left out, and with them
// what it has the compiler assume of them in release builds: 3.3 asserts of malformed headers such
// as "[=" what it then checks and reports as any other mistake (its pull request 301).
#undef NDEBUG
#define TOML_ASSERT(expression) static_assert(true)
#define TOML_EXCEPTIONS 0
#define TOML_HEADER_ONLY 1
#define TOML_MAX_NESTED_VALUES 16
#define TOML_ENABLE_FORMATTERS 0
#include <toml++/toml.h>

#include "conf/text.h"

namespace azimuth {
namespace {

// Each value with a unit and without quotes costs one more parse of the whole text.
constexpr std::size_t kSettingsUnitsMax = 128;

// The result's keys, strings and error message have stand-ins for some letters.
toml::parse_result parse_toml(std::string_view text) { return toml::parse(with_stand_ins(text)); }

std::string key_text(const toml::key& key) { return without_stand_ins(key.str()); }

TextPosition position_of(const toml::source_region& region) {
  return {std::max<std::uint32_t>(region.begin.line, 1),
          std::max<std::uint32_t>(region.begin.column, 1)};
}

// Lists and tables `in_table` stay empty: no setting has a table in a table, and dotted keys nest
// them deeper than the stack goes.
TomlValue value_of(const toml::node& node, bool in_table = false) {
  TomlValue value;
  value.at = position_of(node.source());
  if (const auto* text = node.as_string()) {
    value.kind = TomlValue::Kind::kText;
    value.text = without_stand_ins(text->get());
  } else if (const auto* integer = node.as_integer()) {
    value.kind = TomlValue::Kind::kInteger;
    value.integer = integer->get();
  } else if (const auto* boolean = node.as_boolean()) {
    value.kind = TomlValue::Kind::kBoolean;
    value.boolean = boolean->get();
  } else if (const auto* array = node.as_array()) {
    value.kind = TomlValue::Kind::kList;
    if (in_table) return value;
    for (const toml::node& element : *array) value.list.push_back(value_of(element));
  } else if (const auto* table = node.as_table()) {
    value.kind = TomlValue::Kind::kTable;
    if (in_table) return value;
    for (const auto& [key, member] : *table) {
      value.list.push_back(value_of(member, true));
      value.list.back().key = key_text(key);
    }
  } else {
    value.kind = node.is_floating_point() ? TomlValue::Kind::kFraction : TomlValue::Kind::kDate;
  }
  return value;
}

void add_section(const DocumentSection& section, const toml::table& table,
                 SettingsDocument& document) {
  document.sections.push_back(section);
  for (const auto& [key, node] : table) {
    document.entries.push_back(
        {section.name, section.index, key_text(key), position_of(key.source()), value_of(node)});
  }
}

// The text in lines that can be replaced one by one, so that positions stay what they were.
std::vector<std::string> split_lines(std::string_view text) {
  std::vector<std::string> lines;
  while (true) {
    const std::size_t end = text.find('\n');
    lines.emplace_back(text.substr(0, end));
    if (end == std::string_view::npos) return lines;
    text.remove_prefix(end + 1);
  }
}

bool is_header(std::string_view line) {
  const std::size_t first = line.find_first_not_of(" \t");
  return first != std::string_view::npos && line[first] == '[';
}

// What the library says, and what to write instead. Its words quote a key or one character at most,
// never a value.
struct Advice {
  std::string_view said;
  std::string_view advice;
};
constexpr std::string_view kNoUtf8 = "invalid utf-8";
constexpr Advice kAdvice[] = {
    {"time: expected", "write text in quotes"},
    {"date: expected", "write text in quotes"},
    {"floating-point: expected", "write text in quotes"},
    {"integer: expected digit", "write the number in digits alone, without a unit"},
    {"string: unescaped control", "a closing quote is missing"},
    {"string: control characters", "a closing quote is missing"},
    {"string: encountered end-of-file", "a closing quote is missing"},
    {"array: encountered end-of-file", "a closing ] is missing"},
    {"expected '=', saw", "write key = value"},
    {"expected value, saw", "write a value after the ="},
    {"key-value pair: encountered end-of-file", "write key = value"},
    {"table header: encountered end-of-file", "write [table] or [[listen]]"},
    {"table header: expected ']'", "write [table] or [[listen]]"},
    {"expected bare key starting character", "write [table] or [[listen]]"},
    {"expected a comment or whitespace", "write one key = value in a line, and text in quotes"},
};

// A line such as `voter = no  # a comment`, taken apart.
struct Assignment {
  std::string_view section;
  std::string_view key;
  std::string_view value;  // none if it begins as TOML does: what is wrong is behind that
};

Assignment assignment_in(const std::vector<std::string>& lines, std::size_t number) {
  const std::string_view line = lines[number];
  const std::size_t equals = std::min(line.find('='), line.size());
  Assignment found;
  found.key = trimmed(line.substr(0, equals));
  found.value = line.substr(std::min(equals + 1, line.size()));
  found.value = trimmed(found.value.substr(0, found.value.find('#')));
  const bool is_list = found.value.starts_with('[') && found.value.ends_with(']') &&
                       found.value.find('"') == std::string_view::npos;
  if (!is_list && found.value.find_first_of("\"'{[") == 0) found.value = {};
  if (const std::size_t dot = found.key.find('.'); dot != std::string_view::npos) {
    found.section = found.key.substr(0, dot);
    found.key.remove_prefix(dot + 1);
    return found;
  }
  while (number > 0 && !is_header(lines[number])) --number;
  const std::string_view header = trimmed(lines[number]);
  const std::size_t name = std::min(header.find_first_not_of('['), header.size());
  found.section = header.substr(name, header.find(']') - name);
  return found;
}

// Puts the value of `hold_timeout_ms = 5s` in quotes, which makes it TOML. False for other lines.
bool quote_unit(std::vector<std::string>& lines, std::size_t number) {
  const auto [section, key, value] = assignment_in(lines, number);
  if (!count_with_unit(key, value)) return false;
  const std::string text = quoted(value);
  std::string& line = lines[number];
  line.replace(static_cast<std::size_t>(value.data() - line.data()), value.size(), text);
  return true;
}

bool is_repetition(std::string_view description) {
  return description.find("cannot redefine") != std::string_view::npos;
}

// `value_fault`: what is known to be wrong with the line's value, if it is that.
std::string explain(std::string_view description, std::string_view line,
                    const std::vector<std::string_view>& secret_keys,
                    const std::string& value_fault) {
  const auto says = [&](std::string_view words) {
    return description.find(words) != std::string_view::npos;
  };
  constexpr std::string_view kPreamble = "Error while parsing ";
  std::string words = "invalid TOML: ";
  words += description.starts_with(kPreamble) ? description.substr(kPreamble.size()) : description;
  if (says("cannot redefine existing table") || says("cannot redefine existing array")) {
    return words + ": write each table once ([[listen]] alone may be repeated)";
  }
  if (says(kNoUtf8)) return "the file is not in UTF-8: save it as UTF-8";
  if (is_repetition(description)) return words + ": write each key once in its table";
  for (const std::string_view key : secret_keys) {
    if (line.find(key) == std::string_view::npos) continue;
    return "invalid TOML: write " + std::string(key) +
           " = '...', the text in straight quotes (the line is not shown: it may hold a secret)";
  }
  if (says("saw '\\u00A0'")) {
    return "invalid TOML: a no-break space (U+00A0), as web pages have them: write a plain one";
  }
  if (!value_fault.empty()) return value_fault;
  if (says("could not determine value type")) {
    return "invalid TOML: write text in quotes, a number in digits alone, a switch as true or "
           "false";
  }
  if (says("not representable")) return "invalid TOML: the number is too large";
  for (const auto& [said, advice] : kAdvice) {
    if (says(said)) return words + ": " + std::string(advice);
  }
  return words;
}

// Takes the line of a syntax error out of the text. In a header's place comes a table of no
// meaning, lest its keys end up in the table above; its name says so to skip_line().
constexpr std::string_view kBrokenTable =
    "\x7F"
    "broken";
void blank(std::string& line, std::size_t number) {
  if (is_header(line)) {
    line = "[\"\\u007Fbroken" + std::to_string(number) + "\"]";
  } else {
    line.clear();
  }
}

// Dotted keys nest a table for each dot, and a tree that deep is not destroyed on a small stack.
std::size_t dots_in(std::string_view line) {
  return static_cast<std::size_t>(std::count(line.begin(), line.end(), '.'));
}

void add_nodes(const toml::table& root, SettingsDocument& document) {
  for (const auto& [key, node] : root) {
    if (key.str().starts_with(kBrokenTable)) continue;
    const std::string name = key_text(key);
    if (const auto* table = node.as_table()) {
      add_section({name, false, 0, position_of(key.source())}, *table, document);
    } else if (node.is_array_of_tables()) {
      std::size_t index = 0;
      for (const toml::node& each : *node.as_array()) {
        add_section({name, true, index++, position_of(each.source())}, *each.as_table(), document);
      }
    } else {
      document.entries.push_back({{}, 0, name, position_of(key.source()), value_of(node)});
    }
  }
}

}  // namespace

SettingsDocument read_document(std::string_view bytes,
                               const std::vector<std::string_view>& secret_keys,
                               ExplainValue explain_value) {
  SettingsDocument document;
  if (bytes.size() > kSettingsBytesMax) {
    document.errors.push_back({{},
                               "the settings are larger than " + std::to_string(kSettingsBytesMax) +
                                   " bytes: this is not the file you meant"});
    return document;
  }
  const std::vector<std::string> original = split_lines(utf8_text(bytes));
  for (std::uint32_t i = 0; i < original.size(); ++i) {
    if (dots_in(original[i]) <= kSettingsDotsPerLineMax) continue;
    document.errors.push_back(
        {{i + 1, 1}, "more dots than a setting has: write one key = value in a line"});
    return document;
  }
  std::vector<std::string> lines = original;
  std::set<std::size_t> blanked;
  std::size_t units = 0;
  while (true) {
    const toml::parse_result result = parse_toml(joined(lines, "\n"));
    if (result) {
      add_nodes(result.table(), document);
      return document;
    }
    const std::string description = message_without_stand_ins(result.error().description());
    const TextPosition at = position_of(result.error().source());
    const std::size_t line = std::min<std::size_t>(at.line, lines.size()) - 1;
    if (++units <= kSettingsUnitsMax && quote_unit(lines, line)) continue;
    // A line that is sound by itself, or gone already: what is wrong began above it, as in a list
    // without its end, and cutting lines would only make up errors.
    const bool here =
        blanked.insert(line).second && (is_repetition(description) || !parse_toml(lines[line]));
    if (here || document.errors.empty()) {
      const auto [section, key, value] = assignment_in(original, line);
      const std::string fault = value.empty() ? "" : explain_value(section, key, value);
      document.errors.push_back({at, explain(description, original[line], secret_keys, fault)});
    }
    const bool is_text = description.find(kNoUtf8) == std::string::npos;
    if (!here || !is_text || document.errors.size() >= kSettingsSyntaxErrorsMax) return document;
    blank(lines[line], line);
  }
}

std::optional<TomlValue> read_value(std::string_view text) {
  const auto ends_line = [](char c) { return c == '\n' || c == '\r'; };
  const bool is_string = text.starts_with('"') || text.starts_with('\'');
  if (text.size() > kSettingsBytesMax || std::any_of(text.begin(), text.end(), ends_line) ||
      (!is_string && dots_in(text) > kSettingsDotsPerLineMax)) {
    return std::nullopt;
  }
  const toml::parse_result result = parse_toml("value = " + std::string(text));
  if (!result) return std::nullopt;
  const toml::node* node = result.table().get("value");
  if (node == nullptr) return std::nullopt;
  return value_of(*node);
}

}  // namespace azimuth
