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
// The page itself. It carries the first /live/now, so that it is never shown empty.
Resource index_page(std::string_view now_document);

}  // namespace azimuth::live
