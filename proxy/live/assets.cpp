#include "proxy/live/assets.h"

#include <utility>

// Defines `symbol` as the text of a file, which the assembler looks for on the include path.
#define AZIMUTH_EMBED(symbol, file)                                                        \
  asm(".pushsection .rodata\n" #symbol ":\n.incbin \"" file "\"\n.byte 0\n.popsection\n"); \
  extern "C" __attribute__((visibility("hidden"))) const char symbol[]  // NOLINT

AZIMUTH_EMBED(azimuth_web_index, "proxy/live/web/index.html");
AZIMUTH_EMBED(azimuth_web_style, "proxy/live/web/style.css");
AZIMUTH_EMBED(azimuth_web_icon, "proxy/live/web/icon.svg");
AZIMUTH_EMBED(azimuth_web_main, "proxy/live/web/main.js");
AZIMUTH_EMBED(azimuth_web_common, "proxy/live/web/common.js");
AZIMUTH_EMBED(azimuth_web_verdict, "proxy/live/web/verdict.js");
AZIMUTH_EMBED(azimuth_web_changes, "proxy/live/web/changes.js");
AZIMUTH_EMBED(azimuth_web_map, "proxy/live/web/map.js");
AZIMUTH_EMBED(azimuth_web_charts, "proxy/live/web/charts.js");
AZIMUTH_EMBED(azimuth_web_rankings, "proxy/live/web/rankings.js");
AZIMUTH_EMBED(azimuth_web_switchover, "proxy/live/web/switchover.js");

namespace azimuth::live {
namespace {

struct Asset {
  std::string_view path, content_type;
  const char* text;
};
constexpr std::string_view kScriptType = "text/javascript; charset=utf-8";
constexpr Asset kAssets[] = {
    {"/live/style.css", "text/css; charset=utf-8", azimuth_web_style},
    {"/live/icon.svg", "image/svg+xml", azimuth_web_icon},
    {"/live/main.js", kScriptType, azimuth_web_main},
    {"/live/common.js", kScriptType, azimuth_web_common},
    {"/live/verdict.js", kScriptType, azimuth_web_verdict},
    {"/live/changes.js", kScriptType, azimuth_web_changes},
    {"/live/map.js", kScriptType, azimuth_web_map},
    {"/live/charts.js", kScriptType, azimuth_web_charts},
    {"/live/rankings.js", kScriptType, azimuth_web_rankings},
    {"/live/switchover.js", kScriptType, azimuth_web_switchover},
};

}  // namespace

std::optional<Resource> find_asset(std::string_view path) {
  for (const Asset& asset : kAssets) {
    if (asset.path == path) return Resource{asset.content_type, asset.text};
  }
  return std::nullopt;
}

Resource index_page(std::string_view now_document) {
  std::string inert;  // '<' is escaped, so that no text can close the script element
  for (const char& c : now_document) inert += c == '<' ? "\\u003c" : std::string_view(&c, 1);
  constexpr std::string_view kPlaceholder = "{{now}}";
  std::string html = azimuth_web_index;
  html.replace(html.find(kPlaceholder), kPlaceholder.size(), inert);
  return {"text/html; charset=utf-8", std::move(html)};
}

}  // namespace azimuth::live
