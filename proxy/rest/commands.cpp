#include "proxy/rest/commands.h"

#include <cstring>

namespace azimuth::rest {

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
  const bool script = Scripts::may_concern(command + 8);  // behind "*0\r\n$N\r\n"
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
