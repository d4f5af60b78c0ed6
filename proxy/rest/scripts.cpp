#include "proxy/rest/scripts.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "conf/letters.h"
#include "proxy/base/script_name.h"
#include "session/request_framer.h"

namespace azimuth::rest {

void Scripts::adapt(std::span<char> command) {
  RequestFrame frame;
  ProtocolError error;
  frame_request(command.data(), command.data() + command.size(), kAuthenticatedLimits, frame,
                error);
  if (frame.stored < 3) return;
  const auto is = [&](size_t i, std::string_view word) {
    return equal_ignoring_case(frame.args[i], word);
  };
  const auto argument = [&](size_t i) {
    return command.subspan(frame.args[i].data() - command.data(), frame.args[i].size());
  };
  const auto rename = [&](size_t i) {
    const auto found = names_.find(frame.args[i]);
    if (found != names_.end()) found->second.copy(argument(i).data(), argument(i).size());
  };
  if (is(0, "evalsha") || is(0, "evalsha_ro")) return rename(1);
  if (is(0, "eval") || is(0, "eval_ro")) return adapt_script(argument(1));
  if (!is(0, "script")) return;
  if (is(1, "load")) return adapt_script(argument(2));
  for (size_t i = 2; is(1, "exists") && i < frame.stored; ++i) rename(i);
}

void Scripts::adapt_script(std::span<char> script) {
  constexpr std::string_view kFlag = "allow-key-locking";
  const std::string_view text(script.data(), script.size());
  if (!text.starts_with("#!lua ")) return;
  std::string line(text.substr(0, text.find('\n')));
  const size_t length = line.size();
  const size_t at = line.find(kFlag);
  if (at == std::string::npos) return;
  const char before = line[at - 1], after = line[at + kFlag.size()];
  if ((before != '=' && before != ',') || (after != ',' && after > ' ')) return;
  if (before == ',' || after == ',') {
    line.erase(before == ',' ? at - 1 : at, kFlag.size() + 1);
  } else {
    line.clear();  // Redis 6 knows no such line at all
  }
  line.resize(length, ' ');
  std::string name = script_name(text);
  std::copy(line.begin(), line.end(), script.begin());
  if (names_.size() >= kRestScriptNamesMax) names_.clear();
  names_.emplace(std::move(name), script_name(text));
}

}  // namespace azimuth::rest
