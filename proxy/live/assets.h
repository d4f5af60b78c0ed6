// The files of web/, embedded in the binary. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace azimuth::live {

struct Resource {
  std::string_view content_type;
  std::string body;
};

// The file that is served at `path`, if there is one.
std::optional<Resource> find_asset(std::string_view path);
// Returns the page's HTML. It embeds the first /live/now document, so the page never appears empty.
Resource index_page(std::string_view now_document);

}  // namespace azimuth::live
