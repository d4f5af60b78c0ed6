#include "health/operations/set_aside_finding.h"

#include <format>
#include <vector>

#include "conf/text.h"

namespace azimuth {

Finding writes_set_aside(const std::string& member, const SetAside& held) {
  std::vector<std::string> what;
  if (held.writes != 0) {
    what.push_back(std::format("{} {} that the data may lack", held.writes,
                               held.writes == 1 ? "write" : "writes"));
  }
  if (held.files != 0) {
    what.push_back(std::format("{} {} with writes that the data may lack", held.files,
                               held.files == 1 ? "file" : "files"));
  }
  return warning_of(
      "writes_set_aside", member, member + " holds " + joined(what, ", and "),
      std::format("at {}, look at them first with `azimuth conflicts --open`; then {}, and give up "
                  "the rest with `azimuth conflicts --dismiss`",
                  member,
                  held.writes != 0 ? "try writing back the keys that you still want, and have not "
                                     "restored, with `azimuth conflicts --key PATTERN --apply "
                                     "--dry-run`"
                                   : "copy what you need"));
}

}  // namespace azimuth
