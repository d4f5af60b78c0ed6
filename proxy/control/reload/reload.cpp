#include "proxy/control/reload/reload.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <map>
#include <type_traits>
#include <variant>

#include "conf/limits.h"
#include "conf/quoted.h"
#include "conf/settings_table.h"
#include "proxy/net/files.h"
#include "proxy/net/owned_fd.h"

namespace azimuth {
namespace {

void copy_field(const Field& from, const Field& to) {
  std::visit(
      [&to](const auto& source) {
        using Pointer = std::decay_t<decltype(source)>;
        const auto* target = std::get_if<Pointer>(&to);
        if (target == nullptr) return;  // a section that is there in one of them only
        if constexpr (std::is_same_v<Pointer, ChoiceField>) {
          *target->index = *source.index;
        } else if constexpr (!std::is_same_v<Pointer, std::monostate>) {
          **target = *source;
        }
      },
      from);
}

// Whether a listener's setting `row` keeps its running value in a reload. All settings are kept if
// the listener's address has changed. The TLS settings are kept if the reload would turn TLS on or
// off, because that would break the listener's clients.
bool is_kept(const SettingRow& row, const ListenSettings& running, const ListenSettings& wanted) {
  const bool switches_tls = running.tls_cert_file.empty() != wanted.tls_cert_file.empty();
  return running.address != wanted.address || (switches_tls && row.key.starts_with("tls_"));
}

}  // namespace

Settings without_restart(const Settings& running, const Settings& wanted) {
  Settings applied = running;
  Settings source = wanted;  // the table hands out pointers that may be written through
  for (const SettingRow& row : setting_rows()) {
    if (row.needs_restart) continue;
    const SectionRow* section = find_section(row.section);
    const size_t count =
        section->repeated ? std::min(section->count(running), section->count(wanted)) : 1;
    for (size_t i = 0; i < count; ++i) {
      if (row.section == "listen" && is_kept(row, running.listen[i], wanted.listen[i])) continue;
      copy_field(row.field(source, i), row.field(applied, i));
    }
  }
  return applied;
}

Result<std::string> read_settings_file(const std::string& path) {
  static std::map<std::string, std::string> streams;
  if (const auto known = streams.find(path); known != streams.end()) return known->second;
  const bool is_input = "/dev/stdin" == path;  // another user's pipe cannot be opened anew
  const OwnedFd file(is_input ? ::dup(STDIN_FILENO) : ::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  std::string text;
  if (file.fd >= 0 && read_up_to(file.fd, kSettingsBytesMax + 1, text)) {
    if (is_input || ::lseek(file.fd, 0, SEEK_CUR) < 0) streams[path] = text;
    return text;
  }
  const std::string why = std::strerror(errno);
  return system_fault("cannot read " + printable(path) + ": " + why);
}

std::string host_name() {
  char name[256] = {};
  return ::gethostname(name, sizeof(name) - 1) == 0 ? name : "localhost";
}

}  // namespace azimuth
