#include "session/checkpoint.h"

#include <charconv>

#include "conf/letters.h"
#include "conf/limits.h"

namespace azimuth {
namespace {

std::string checkpoint_library_head() {
  return std::string("#!lua name=") + kCheckpointLibrary + "\n";
}

}  // namespace

std::string to_text(const Checkpoint& checkpoint) {
  using std::to_string;
  const auto& [founding, position, replid, offset] = checkpoint;
  return "azimuth_" + to_string(founding) + "_" + to_string(position.epoch) + "_" +
         to_string(position.offset) + "_" + replid + "_" + to_string(offset);
}

std::optional<Checkpoint> checkpoint_from(std::string_view text) {
  const auto take_number = [&](auto& number) {
    const std::string_view part = take_until(text, '_');
    const auto [end, error] = std::from_chars(part.data(), part.data() + part.size(), number);
    return error == std::errc{} && end == part.data() + part.size();
  };
  Checkpoint found;
  if (take_until(text, '_') != "azimuth" || !take_number(found.founding) ||
      !take_number(found.position.epoch) || !take_number(found.position.offset))
    return std::nullopt;
  found.replid = take_until(text, '_');
  if (found.replid.size() > kReplidBytesMax || !take_number(found.offset)) return std::nullopt;
  return found;
}

std::vector<std::string> load_checkpoint_library(const std::string& text) {
  return {"FUNCTION", "LOAD", "REPLACE",
          checkpoint_library_head() + "redis.register_function('" + text + "',function()end)"};
}

std::vector<std::string> set_checkpoint_key(const std::string& text) {
  return {"SET", kCheckpointKey, text};
}

bool is_about_checkpoint(std::span<const std::string_view> command) {
  if (command.size() < 2) return false;
  const auto is = [&](std::string_view name) {
    return command[0].size() == name.size() && lower_case(command[0]) == name;
  };
  if (command[1] == kCheckpointKey)
    return command.size() == 2 ? is("del") || is("unlink") : is("set");
  return is("function") && (command.back() == kCheckpointLibrary ||
                            command.back().starts_with(checkpoint_library_head()));
}

}  // namespace azimuth
