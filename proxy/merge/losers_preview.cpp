#include "proxy/merge/losers_preview.h"

#include <array>
#include <format>
#include <nlohmann/json.hpp>

#include "proxy/base/log.h"
#include "proxy/merge/losers_command.h"

namespace azimuth::merge {
namespace {

constexpr std::array kLineActionNames = {"write", "replace", "leave-out", "hold-back", "close"};

}  // namespace

std::string preview_of(const LoggedLine& line, LineAction action, const std::string& why,
                       bool json) {
  const char* const name = kLineActionNames[static_cast<std::size_t>(action)];
  if (!json) {
    std::string text = std::format("{:9} {}", name, line.loser ? listing(*line.loser) : "-");
    if (!why.empty()) append_log_value(text.append(" why="), why);
    return text + '\n';
  }
  nlohmann::json added = {{"action", name}};
  if (!why.empty()) added["why"] = why;
  const std::string fields = added.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  if (!line.loser) return fields + '\n';
  return line.text.substr(0, line.text.rfind('}')) + ',' + fields.substr(1) + '\n';
}

}  // namespace azimuth::merge
