#include "proxy/cli/since_option.h"

#include <cstdio>
#include <ctime>
#include <string>
#include <utility>

namespace azimuth::cli {

void add_since_option(Command& command, std::function<void(const Since&)> store) {
  const auto take = [&command, store = std::move(store)](const std::string& value) -> std::string {
    const Result<Since> read = read_since(value, std::time(nullptr));
    if (!read) return read.error().message;
    store(*read);
    if (!read->warning.empty()) {
      std::fprintf(stderr, "%s: warning: --since %s\n", full_name(command).c_str(),
                   read->warning.c_str());
    }
    return "";
  };
  command.option("--since", "TIME",
                 "Leave out what is older: an age such as 1h30m or 7d, or a time such as "
                 "2027-01-02T03:00, in UTC unless it has an offset",
                 take);
}

}  // namespace azimuth::cli
