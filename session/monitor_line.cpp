#include "session/monitor_line.h"

namespace azimuth {

void append_escaped(std::string& out, std::string_view bytes) {
  constexpr std::string_view kSpecial = "\\\"\n\r\t\a\b", kLetters = "\\\"nrtab";
  constexpr std::string_view kHex = "0123456789abcdef";
  for (const char c : bytes) {
    const auto byte = static_cast<unsigned char>(c);
    if (byte >= ' ' && byte <= '~' && c != '\\' && c != '"') {
      out += c;
    } else if (const std::size_t special = kSpecial.find(c); special != kSpecial.npos) {
      out += {'\\', kLetters[special]};
    } else {
      out += {'\\', 'x', kHex[byte >> 4U], kHex[byte & 15U]};
    }
  }
}

void append_monitor_line(std::string& out, std::int64_t unix_us, int db, std::string_view address,
                         std::span<const std::string_view> args) {
  constexpr std::int64_t kMillion = 1'000'000;
  out.append("+").append(std::to_string(unix_us / kMillion)).append(".");
  out.append(std::to_string(kMillion + unix_us % kMillion), 1);
  out.append(" [").append(std::to_string(db)).append(" ");
  // `address` gives a UNIX socket as "PATH:0", like CLIENT LIST. MONITOR shows it as "unix:PATH".
  if (address.find('/') != address.npos) {
    out += "unix:";
    address = address.substr(0, address.rfind(':'));
  }
  append_escaped(out, address);
  out += ']';
  for (const std::string_view arg : args) {
    out += " \"";
    append_escaped(out, arg);
    out += '"';
  }
  out += "\r\n";
}

}  // namespace azimuth
