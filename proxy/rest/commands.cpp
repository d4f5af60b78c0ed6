#include "proxy/rest/commands.h"

#include <algorithm>
#include <cstring>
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
    line.clear();  // blank the whole "#!lua" line, which Redis 6 would reject
  }
  line.resize(length, ' ');
  std::string name = script_name(text);
  std::copy(line.begin(), line.end(), script.begin());
  if (names_.size() >= kRestScriptNamesMax) names_.clear();
  names_.emplace(std::move(name), script_name(text));
}

void Commands::begin_argument() {
  argument_at_ = size();
  bytes_ << "$0\r\n";
}

void Commands::end_argument() {
  const uint64_t length = size() - argument_at_ - 4;
  too_long_ = too_long_ || length > kBulkBytesMax;
  fill_in(argument_at_ + 1, length);
  bytes_ << "\r\n";
  ++arguments_;
}

void Commands::end_command() {
  ++count_;
  if (command_at_ < moved_out_) return fill_in(command_at_ + 1, arguments_);
  const size_t at = command_at_ - moved_out_;
  char* const command = bytes_.data() + at;
  const bool script = Scripts::may_concern(command + 8);  // the name follows "*0\r\n$N\r\n"
  if (arguments_ < 10) {
    put_number(command + 1, arguments_);
  } else {
    fill_in(command_at_ + 1, arguments_);
  }
  if (script) scripts_.adapt({bytes_.data() + at, bytes_.size() - at});
}

void Commands::fill_in(uint64_t at, uint64_t number) {
  if (at < moved_out_) {
    late_.emplace(at, number);
    return;
  }
  char buffer[kDigitsMax];
  const std::string_view digits(buffer, put_number(buffer, number));
  char* const end = bytes_.room(digits.size());
  char* const place = bytes_.data() + (at - moved_out_);
  std::memmove(place + digits.size(), place + 1, static_cast<size_t>(end - place - 1));
  put(place, digits);
  bytes_.commit(end + digits.size() - 1);
}

void Commands::reset() {
  bytes_.reset();
  late_.clear();
  moved_out_ = count_ = 0;
  too_long_ = false;
}

void Commands::move_out() {
  moved_out_ += bytes_.size();
  bytes_.clear();
}

void Commands::restore(uint64_t at, std::string_view stored, Bytes& out) const {
  const auto end = late_.lower_bound(at + stored.size());
  size_t done = 0;
  for (auto each = late_.lower_bound(at); each != end; ++each) {
    const size_t place = each->first - at;
    out << stored.substr(done, place - done) << each->second;
    done = place + 1;
  }
  out << stored.substr(done);
}

}  // namespace azimuth::rest
