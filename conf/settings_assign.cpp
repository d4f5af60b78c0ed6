#include "conf/settings_assign.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <type_traits>

#include "conf/fingerprint.h"
#include "conf/letters.h"
#include "conf/limits.h"
#include "conf/nearest.h"
#include "conf/outside_values.h"
#include "conf/plain_text.h"
#include "conf/quoted.h"
#include "conf/settings_url.h"
#include "conf/text.h"
#include "conf/units.h"
#include "conf/url.h"

namespace azimuth {
namespace {

// --- what was meant by a wrong value -----------------------------------------------------------
// `no` is false, "2" is 2, an address without quotes gets them. This is for messages alone: nothing
// is taken but what was written.

// The port in the row's example.
std::uint16_t usual_port(const SettingRow& row) {
  const std::string example = example_text(row);
  std::uint16_t port = 0;
  const char* digits = example.data() + example.rfind(':') + 1;
  std::from_chars(digits, example.data() + example.size(), port);
  return port;
}

// An octal number as TOML has it, where "660" or "0660" was written.
std::string octal_of(std::string_view typed) {
  typed.remove_prefix(std::min(typed.find_first_not_of('0'), typed.size()));
  return "0o" + std::string(typed);
}

std::string_view switch_of(std::string_view typed) {
  const std::string word = lower_case(typed);
  for (const std::string_view yes : {"yes", "on", "true", "1", "y", "enabled"}) {
    if (word == yes) return "true";
  }
  for (const std::string_view no : {"no", "off", "false", "0", "n", "disabled"}) {
    if (word == no) return "false";
  }
  return {};
}

// The address, or what is missing of it: the host before a port, the port behind a host.
std::string address_of(const SettingRow& row, std::string_view typed) {
  const bool only_port = std::all_of(typed.begin(), typed.end(), is_digit);
  if (only_port) return "127.0.0.1:" + std::string(typed);
  const std::string port = ":" + std::to_string(usual_port(row));
  return std::string(typed) + (parse_endpoint(std::string(typed) + port).ok() ? port : "");
}

std::string list_of(const Field& field, std::string_view typed) {
  if (typed.starts_with('[')) typed.remove_prefix(1);
  if (typed.ends_with(']')) typed.remove_suffix(1);
  const auto item_text = [](const TomlValue& item) { return quoted(without_quotes(item.text)); };
  return "[" + joined(override_value(field, typed).list, ", ", item_text) + "]";
}

// As TOML; whether it would be taken is not looked at yet.
std::string value_meant(const SettingRow& row, const Field& field, std::string_view typed) {
  const std::string_view bare = without_quotes(trimmed(typed));
  const auto number = [&](auto*) {
    if (row.octal) return octal_of(bare);
    const auto count = count_of(row.key, bare);
    return count ? std::to_string(*count) : std::string();
  };
  const auto flag = [&](auto*) { return std::string(switch_of(bare)); };
  return std::visit(
      Overloaded{
          [](std::monostate) { return std::string(); },
          [&](std::string*) { return quoted(bare); },
          [&](std::uint32_t* out) { return number(out); },
          [&](std::uint64_t* out) { return number(out); },
          [&](std::optional<std::uint32_t>* out) { return number(out); },
          [&](bool* out) { return flag(out); },
          [&](std::optional<bool>* out) { return flag(out); },
          [&](Endpoint*) { return quoted(address_of(row, bare)); },
          [&](std::optional<Endpoint>*) { return quoted(address_of(row, bare)); },
          [&]<class Element>(std::vector<Element>*) { return list_of(field, trimmed(typed)); },
          [&](std::optional<std::vector<std::string>>*) { return list_of(field, trimmed(typed)); },
          [&](const ChoiceField& choice) { return quoted(nearest(bare, choice.names)); },
      },
      field);
}

bool takes_quotes(const SettingRow& row) {
  return example_text(row).find('"') != std::string::npos;
}

// `write workers = 2`, which would be taken; or `write one such as workers = 1`.
std::string write_instead(const SettingRow& row, std::string_view typed) {
  const std::string key = std::string(row.key) + " = ";
  if (!trimmed(typed).empty() && !is_secret(row) && !may_hold_password(typed)) {
    Settings settings;
    find_section(row.section)->add(settings);
    const Field field = row.field(settings, 0);
    const std::string text = value_meant(row, field, typed);
    const auto value = read_value(text);
    if (value && !assign(row, field, *value)) return "write " + key + text;
  }
  return "write one such as " + key + example_text(row);
}

// --- checking and assigning --------------------------------------------------------------------

bool is_control(char c) noexcept {
  const auto byte = static_cast<unsigned char>(c);
  return byte < 0x20 || byte == 0x7F;
}

// By TomlValue::Kind.
constexpr std::array<std::string_view, 7> kTypeNames = {
    "a text",  "a whole number",           "a switch",      "a list",
    "a table", "a number with a fraction", "a date or time"};

std::string wrong_type(const SettingRow& row, std::string_view wanted, const TomlValue& value) {
  const bool shown =
      value.kind == TomlValue::Kind::kText && !value.text.empty() && !may_hold_password(value.text);
  const std::string typed = value.kind == TomlValue::Kind::kInteger ? std::to_string(value.integer)
                            : shown                                 ? value.text
                                                                    : std::string();
  return std::string(row.key) + " takes " + std::string(wanted) + ", not " +
         (shown ? "the text " + quoted_in_error(typed)
                : std::string(name_of(kTypeNames, value.kind))) +
         ": " + write_instead(row, typed);
}

// Whether a browser could send the text as its Origin header, which is compared byte by byte.
bool is_web_origin(std::string_view text) {
  const std::size_t scheme = text.find("://");
  if (scheme == 0 || scheme == std::string_view::npos || lower_case(text) != text) return false;
  const std::string host(text.substr(scheme + 3));
  return is_name(text.substr(0, scheme)) && host.find('/') == std::string::npos &&
         (parse_endpoint(host).ok() || parse_endpoint(host + ":443").ok());
}

std::string check_pattern(const std::string& key, std::string_view text) {
  if (text.empty()) {
    return key + R"( holds an empty pattern: write one such as "cache:*", or )" + key +
           " = [] for no key at all";
  }
  // These would match no key, and so leave nothing out.
  if (text.starts_with("! ") || text.find(",!") != text.npos || text.find(", ") != text.npos) {
    return key + R"( holds a pattern with a stray comma or blank: write each in quotes of its )" +
           R"(own, such as ["!lock:*", "!stock:*"], or write [ ] or [!] for one that is meant)";
  }
  if (text != "!") return {};
  return key + R"( holds a "!" with no pattern behind it: write what to leave out, such as )" +
         R"("!queue:*", or '\!' for the key of that name)";
}

std::string check_text(const SettingRow& row, std::string_view text) {
  const std::string key(row.key);
  const std::string instead = ": write " + key + " = " + example_text(row);
  if (text.size() > kSettingTextBytesMax) {
    return key + " is longer than " + std::to_string(kSettingTextBytesMax) + " bytes" + instead;
  }
  if (is_secret(row)) return {};
  if (row.text == TextRule::kPattern) return check_pattern(key, text);
  if (std::any_of(text.begin(), text.end(), is_control)) {
    return key + " holds a control character" + instead;
  }
  if (row.text == TextRule::kOrigin && text != "*" && !is_web_origin(text)) {
    return key + " holds " + quoted_in_error(text) +
           ", which is not an origin: write scheme and host in lower case, without a path or a "
           "final slash, such as " +
           example_text(row);
  }
  if (row.text == TextRule::kSha256 && plain_fingerprint(text).empty()) {
    return key + " holds " + quoted_in_error(text) +
           ", which is not a SHA-256 fingerprint: write what `openssl x509 -noout -fingerprint "
           "-sha256` prints";
  }
  if (row.text == TextRule::kDomain && (!is_dns_name(text) || text.size() > kDomainBytesMax)) {
    return key + " holds " + quoted_in_error(text) + ", which is not a domain name of at most " +
           std::to_string(kDomainBytesMax) + " bytes" + instead;
  }
  const bool folder = row.text == TextRule::kFolder;
  const bool any_text = row.text == TextRule::kPath || folder || row.text == TextRule::kPrintable;
  if (any_text && has_typographic_quotes(text)) {
    return key + " = " + quoted_in_error(text) + " has typographic quotes: write " + key + " = " +
           quoted(without_quotes(text));
  }
  if (row.text == TextRule::kPath || (folder && text.empty())) return odd_path(row, text);
  if (row.text != TextRule::kName && row.text != TextRule::kPlace) return {};
  if (row.text == TextRule::kPlace && text.empty()) return {};  // none, as from an absent label
  if (const auto source = place_source(text); source && row.text == TextRule::kPlace) {
    const std::string_view fault = fault_of(*source);
    return fault.empty() ? "" : key + " = " + quoted_in_error(text) + ' ' + std::string(fault);
  }
  if (!is_name(text)) {
    return key + " = " + quoted_in_error(text) + " is not a valid name: write 1 to " +
           std::to_string(kNameBytesMax) +
           " letters (a to z), digits, dots, underscores and hyphens, such as " + example_text(row);
  }
  return {};
}

// "5s" or "512 MiB" as the number that the key counts; any other value as it is.
TomlValue without_unit(const SettingRow& row, TomlValue value) {
  if (const auto count = count_with_unit(row.key, value.text)) {
    value.kind = TomlValue::Kind::kInteger;
    value.integer = static_cast<std::int64_t>(*count);
  }
  return value;
}

std::string check_number(const SettingRow& row, const TomlValue& value) {
  if (value.kind != TomlValue::Kind::kInteger) return wrong_type(row, "a whole number", value);
  const bool in_range = value.integer >= 0 &&
                        static_cast<std::uint64_t>(value.integer) >= row.range.least &&
                        static_cast<std::uint64_t>(value.integer) <= row.range.most;
  if (in_range) return {};
  if (row.octal && value.integer > 0) {
    const std::string digits = std::to_string(value.integer);
    const auto meant = read_value(octal_of(digits));
    if (meant && static_cast<std::uint64_t>(meant->integer) <= row.range.most) {
      return std::string(row.key) + " = " + digits + " is a decimal number: write " +
             std::string(row.key) + " = " + octal_of(digits);
    }
  }
  const std::string given = row.octal && value.integer >= 0
                                ? number_text(static_cast<std::uint64_t>(value.integer), row.octal)
                                : std::to_string(value.integer);
  return std::string(row.key) + " = " + given + " is out of range: write a number from " +
         number_text(row.range.least, row.octal) + " to " + number_text(row.range.most, row.octal);
}

std::string check_endpoint(const SettingRow& row, std::string_view name, const Endpoint& endpoint) {
  const std::string start = std::string(name) + " = " + quoted_in_error(to_string(endpoint));
  const std::string instead = ": write one such as " + example_text(row);
  const bool peers = row.endpoint == EndpointRule::kPeer || row.endpoint == EndpointRule::kReached;
  if (endpoint.kind == Endpoint::Kind::kUnix) {
    return peers ? start + " is not an address that another machine can reach" + instead : "";
  }
  if (row.endpoint != EndpointRule::kListen && endpoint.port == 0) {
    return start + " has the port 0, which only a listener may have" + instead;
  }
  const bool dialled =
      row.endpoint == EndpointRule::kConnect || row.endpoint == EndpointRule::kReached;
  if (dialled && is_wildcard(endpoint)) {
    return start + " is every interface and none to connect to" + instead;
  }
  return {};
}

std::optional<DocumentError> at(const TomlValue& value, std::string message) {
  if (message.empty()) return std::nullopt;
  return DocumentError{value.at, std::move(message)};
}

// The read_into functions take one value, alone or of a list. Errors call it `name`.
std::optional<DocumentError> read_into(Endpoint& out, const SettingRow& row, std::string_view name,
                                       const TomlValue& value) {
  if (value.kind != TomlValue::Kind::kText) {
    return at(value, wrong_type(row, "an address in quotes", value));
  }
  std::string text(trimmed(value.text));
  const bool listens = row.endpoint == EndpointRule::kListen || row.endpoint == EndpointRule::kPeer;
  if (listens && text.rfind(':') == 0) text.insert(0, "0.0.0.0");
  const Result<Endpoint> endpoint = is_url(text) && takes_url(row)
                                        ? address_in_url(row, text)
                                        : parse_endpoint(text, usual_port(row));
  if (!endpoint) return at(value, std::string(name) + " " + endpoint.error().message);
  const bool names_group = *endpoint == Endpoint{};  // sentinel://
  std::string message = names_group ? "" : check_endpoint(row, name, *endpoint);
  if (message.empty()) out = *endpoint;
  return at(value, std::move(message));
}

std::optional<DocumentError> read_into(std::string& out, const SettingRow& row, std::string_view,
                                       const TomlValue& value) {
  std::string message = value.kind == TomlValue::Kind::kText
                            ? check_text(row, value.text)
                            : wrong_type(row, "a text in quotes", value);
  if (message.empty()) out = value.text;
  return at(value, std::move(message));
}

std::optional<DocumentError> read_into(FollowedNode& out, const SettingRow& row,
                                       std::string_view name, const TomlValue& value) {
  if (value.kind != TomlValue::Kind::kTable) return read_into(out.address, row, name, value);
  const std::string start(name);
  for (const TomlValue& member : value.list) {
    if (member.key == "address") {
      if (auto wrong = read_into(out.address, row, name, member)) return wrong;
    } else if (member.key != "zone") {
      return at(member, "unknown key " + quoted_in_error(member.key) + " in " + start +
                            ": the keys are address, zone");
    } else if (is_name(member.text)) {
      out.zone = member.text;
    } else {
      return at(member,
                "the zone of " + start + " is not a valid name: write one such as \"use1-az1\"");
    }
  }
  if (out.address != Endpoint{}) return std::nullopt;
  return at(value, start + " lacks its address: write one such as " + example_text(row));
}

// What must be unique in a list.
const Endpoint& identity_of(const FollowedNode& node) { return node.address; }
const auto& identity_of(const auto& element) { return element; }

template <class Element>
std::optional<DocumentError> assign_list(const SettingRow& row, const TomlValue& value,
                                         std::vector<Element>& out) {
  constexpr bool kTexts = std::is_same_v<Element, std::string>;
  const std::string key(row.key);
  const std::string elements = kTexts ? "texts" : "addresses";
  if (value.kind != TomlValue::Kind::kList) {
    return at(value, key + " takes a list of " + elements + ", not " +
                         std::string(name_of(kTypeNames, value.kind)) + ": " +
                         write_instead(row, value.text));
  }
  const bool arguments = row.text == TextRule::kArgument;
  if (value.list.size() > kSeedsMax && !arguments) {
    return at(value, key + " holds more than " + std::to_string(kSeedsMax) + " " + elements +
                         ": a few are enough");
  }
  std::vector<Element> list;
  for (const TomlValue& written : value.list) {
    const std::string name = key + "[" + std::to_string(list.size()) + "]";
    Element element;
    if (auto wrong = read_into(element, row, name, written)) return wrong;
    for (const Element& earlier : list) {
      if (arguments || identity_of(earlier) != identity_of(element)) continue;
      return at(written,
                name + " is there twice: write each " + (kTexts ? "" : "address ") + "once");
    }
    list.push_back(std::move(element));
  }
  out = std::move(list);
  return std::nullopt;
}

std::string assign_choice(const SettingRow& row, const TomlValue& value,
                          const ChoiceField& choice) {
  if (value.kind != TomlValue::Kind::kText) return wrong_type(row, "a word in quotes", value);
  const auto found = std::find(choice.names.begin(), choice.names.end(), value.text);
  if (found != choice.names.end()) {
    *choice.index = static_cast<unsigned char>(found - choice.names.begin());
    return {};
  }
  const std::string message =
      std::string(row.key) + " = " + quoted_in_error(value.text) + " is not known: write ";
  const std::string_view meant = nearest(value.text, choice.names);
  if (!meant.empty()) return message + quoted(meant);
  const auto others = choice.names.first(choice.names.size() - 1);
  return message + joined(others, ", ", [](auto name) { return quoted(name); }) + " or " +
         quoted(choice.names.back());
}

TomlValue list_value(std::string_view text) {
  TomlValue value;
  value.kind = TomlValue::Kind::kList;
  while (!text.empty()) value.list.push_back(text_value(trimmed(take_until(text, ','))));
  return value;
}

}  // namespace

std::string odd_path(const SettingRow& row, std::string_view text) {
  const std::string start = std::string(row.key) + " = " + quoted_in_error(text);
  const std::string instead = ": write " + std::string(row.key) + " = ";
  if (text.empty()) return std::string(row.key) + " is empty" + instead + example_text(row);
  if (text[0] == '~' || text[0] == '$') {
    return start + " begins with " + text[0] +
           ", which only a shell replaces: write the whole path, " + "such as " + example_text(row);
  }
  if (trimmed(text) != text)
    return start + " has blanks around it" + instead + quoted(trimmed(text));
  return {};
}

std::optional<DocumentError> assign(const SettingRow& row, const Field& field,
                                    const TomlValue& value) {
  const auto number = [&](auto* out) {
    const TomlValue plain = without_unit(row, value);
    std::string message = check_number(row, plain);
    if (message.empty()) *out = static_cast<std::remove_pointer_t<decltype(out)>>(plain.integer);
    return at(value, std::move(message));
  };
  const auto flag = [&](auto* out) -> std::optional<DocumentError> {
    if (value.kind != TomlValue::Kind::kBoolean) {
      return at(value, wrong_type(row, "true or false", value));
    }
    *out = value.boolean;
    return std::nullopt;
  };
  return std::visit(
      Overloaded{
          [](std::monostate) -> std::optional<DocumentError> { AZIMUTH_CHECK(false); },
          [&](std::string* out) { return read_into(*out, row, row.key, value); },
          [&](std::uint32_t* out) { return number(out); },
          [&](std::uint64_t* out) { return number(out); },
          [&](std::optional<std::uint32_t>* out) {
            std::uint32_t given = 0;
            auto wrong = number(&given);
            if (!wrong) *out = given;
            return wrong;
          },
          [&](bool* out) { return flag(out); },
          [&](std::optional<bool>* out) { return flag(out); },
          [&](Endpoint* out) { return read_into(*out, row, row.key, value); },
          [&](std::optional<Endpoint>* out) {
            Endpoint endpoint;
            auto wrong = read_into(endpoint, row, row.key, value);
            if (!wrong) *out = endpoint;
            return wrong;
          },
          [&]<class Element>(std::vector<Element>* out) { return assign_list(row, value, *out); },
          [&](std::optional<std::vector<std::string>>* out) {
            std::vector<std::string> list;
            auto wrong = assign_list(row, value, list);
            if (!wrong) *out = std::move(list);
            return wrong;
          },
          [&](const ChoiceField& choice) { return at(value, assign_choice(row, value, choice)); },
      },
      field);
}

std::string explain_value(std::string_view section, std::string_view key, std::string_view typed) {
  const SettingRow* row = find_setting(section, key);
  if (row == nullptr || is_secret(*row) || may_hold_password(typed)) return {};
  const std::string_view first =
      typed.substr(std::min(typed.find_first_not_of("[ "), typed.size()));
  const std::string_view fault = has_typographic_quotes(first) ? " has typographic quotes: "
                                 : takes_quotes(*row)          ? " has no quotes: "
                                                               : " is not valid TOML: ";
  return std::string(key) + " = " + printable(typed, kQuotedInErrorBytesMax) + std::string(fault) +
         write_instead(*row, typed);
}

TomlValue text_value(std::string_view text) {
  TomlValue value;
  value.text = text;
  return value;
}

std::string unclear_patterns(const SettingRow& row, std::string_view text) {
  if (row.text != TextRule::kPattern) return {};
  if (text.starts_with('[') && (text.ends_with(']') || read_value(text))) return {};
  const auto count = [](std::string_view part, char c) {
    return std::count(part.begin(), part.end(), c);
  };
  bool unclear =
      text.find_first_of("\"'") != std::string_view::npos || has_typographic_quotes(text);
  for (std::size_t comma = 0; comma < text.size() && !unclear; ++comma) {
    if (text[comma] != ',') continue;
    const std::string_view before = text.substr(0, comma);
    unclear = before.ends_with('\\') || count(before, '{') > count(before, '}') ||
              count(before, '[') > count(before, ']');
  }
  if (!unclear) return {};
  return std::string(row.key) + " has quotes, or a comma that may be part of a pattern: write a " +
         "list, such as --set '" + full_key(row, 0) + R"(=["cache:*", "{a,b}:*"]')";
}

TomlValue override_value(const Field& field, std::string_view text) {
  const bool is_list = std::holds_alternative<std::vector<Endpoint>*>(field) ||
                       std::holds_alternative<std::vector<std::string>*>(field) ||
                       std::holds_alternative<std::optional<std::vector<std::string>>*>(field) ||
                       std::holds_alternative<std::vector<FollowedNode>*>(field);
  const bool is_text = std::holds_alternative<std::string*>(field) ||
                       std::holds_alternative<Endpoint*>(field) ||
                       std::holds_alternative<std::optional<Endpoint>*>(field) ||
                       std::holds_alternative<ChoiceField>(field);
  const bool bare = (is_text && !text.starts_with('"') && !text.starts_with('\'')) ||
                    (is_list && !text.starts_with('['));
  if (!bare) {
    if (const auto value = read_value(text)) return *value;
  }
  // A bare list begins with a bracket too, if its first address is IPv6.
  if (is_list && (bare || !text.ends_with(']'))) return list_value(text);
  return text_value(text);
}

}  // namespace azimuth
