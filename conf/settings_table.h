// The table of all settings: one row a key, from which come parsing, the check for unknown keys,
// the annotated sample and the diff of a reload. A setting is a field in conf/settings.h and a row
// here.
//
// Invariants: the rows of a section stand together; a row's type
// is its field's type. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "conf/settings.h"

namespace azimuth {

// A field of a closed set of names. The enumerators count from zero in the names' order, in one
// byte.
struct ChoiceField {
  unsigned char* index;
  std::span<const std::string_view> names;
};

// A field of some Settings; monostate where its section is not there.
using Field = std::variant<std::monostate, std::string*, std::uint32_t*, std::uint64_t*, bool*,
                           std::optional<std::uint32_t>*, std::optional<bool>*, Endpoint*,
                           std::optional<Endpoint>*, std::vector<Endpoint>*,
                           std::vector<std::string>*, std::optional<std::vector<std::string>>*,
                           std::vector<FollowedNode>*, ChoiceField>;

// What a text may hold.
enum class TextRule : std::uint8_t {
  kPrintable,  // no control bytes; may be empty
  kName,       // letters, digits, '.', '_', '-'; what ids, zones and clusters are called
  kPlace,      // a name, or where it is found: conf/outside_values.h
  kPath,       // of a file: not empty, no control bytes
  kFolder,     // that azimuth makes: one of an odd name may be there, so odd_path() is asked later
  kSecret,     // any bytes; never shown
  kOrigin,     // of a web page, or "*"
  kDomain,     // a DNS name
  kArgument,   // of a program: may be empty or repeated; never shown, as it may be a password
  kPattern,    // of keys: any bytes, but neither none nor "!" alone
  kSha256,     // the fingerprint of a certificate: conf/fingerprint.h
};

// What an address may be.
enum class EndpointRule : std::uint8_t {
  kListen,   // anything; port 0 lets the kernel choose
  kConnect,  // a port, and a host or path that one can connect to
  kPeer,     // TCP, to listen on
  kReached,  // TCP, that others can connect to
};

struct NumberRange {
  std::uint64_t least = 0, most = 0;
};

struct SettingRow {
  std::string_view name;  // "section.key", as in the manual
  Field (*field)(Settings&, std::size_t index);
  std::string_view doc;          // sentences with `code`, for the sample file and the manual
  std::string_view sample = {};  // TOML; where the default is no good example, or there is none
  NumberRange range = {};
  bool octal = false;
  TextRule text = TextRule::kPrintable;
  EndpointRule endpoint = EndpointRule::kListen;
  bool required = false;  // where its section is there
  bool needs_restart = false;
  bool cluster_wide = false;  // the cluster may have a value for it (conf/cluster_values.h)
  std::string_view section = name.substr(0, name.rfind('.'));
  std::string_view key = name.substr(name.rfind('.') + 1);
};

struct SectionRow {
  std::string_view name;
  bool repeated;
  bool active_in_sample;
  std::string_view doc;
  void (*add)(Settings&);  // makes an optional section, or one more of a repeated one
  std::size_t (*count)(const Settings&);
};

std::span<const SettingRow> setting_rows();
std::span<const SectionRow> section_rows();

const SectionRow* find_section(std::string_view name);
const SettingRow* find_setting(std::string_view section, std::string_view key);

// "[limits]", or "[[listen]]".
std::string in_brackets(const SectionRow& section);
// "limits.clients_max", or with the index of a repeated section "listen.1.address".
std::string full_key(const SettingRow& row, std::size_t index);

// Whether the key's being there makes its section be there; the hold_* keys of [cluster] do not.
bool makes_section(const SettingRow& row);

// The value as TOML; empty where there is none.
std::string value_text(const SettingRow& row, const Field& field);
// The same, but a secret shows as ***.
std::string shown_text(const SettingRow& row, const Field& field);

// A number as the row writes it.
std::string number_text(std::uint64_t value, bool octal);

// What a message and the sample file show: the row's sample, or else its default.
std::string default_text(const SettingRow& row);
std::string example_text(const SettingRow& row);

// std::visit with one lambda a type.
template <class... Cases>
struct Overloaded : Cases... {
  using Cases::operator()...;
};
template <class... Cases>
Overloaded(Cases...) -> Overloaded<Cases...>;

inline bool is_secret(const SettingRow& row) {
  return row.text == TextRule::kSecret || row.text == TextRule::kArgument;
}

}  // namespace azimuth
