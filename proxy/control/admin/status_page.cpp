// Wraps the text of `azimuth status` in HTML, for GET /tables. Declared in status.h.
#include <array>

#include "conf/text.h"
#include "proxy/control/admin/status.h"
#include "proxy/control/admin/status_table.h"

namespace azimuth {
namespace {

constexpr std::string_view kHead = R"(<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="refresh" content="5">
<style>
:root { color-scheme: light dark; }
body { font: 15px/1.5 system-ui, sans-serif; margin: 2rem auto; max-width: 60rem; padding: 0 1rem; }
pre { white-space: pre-wrap; overflow-wrap: anywhere; }
</style>
)";
constexpr const char* kFoot =
    R"(<footer><a href="./">overview</a>, <a href="status">status</a> as JSON,
<a href="metrics">metrics</a> for Prometheus</footer>
</body>
</html>
)";

std::string escaped(std::string_view text) {
  constexpr std::array kEntities = {"&amp;", "&lt;", "&gt;", "&quot;"};
  return joined(text, "", [&](char c) {
    const size_t at = std::string_view("&<>\"").find(c);
    return at < kEntities.size() ? std::string(kEntities[at]) : std::string(1, c);
  });
}

}  // namespace

std::string status_page(const NodeReport& node, WorkerMetricsView workers) {
  const std::string title = "azimuth " + escaped(node.id);
  return std::string(kHead) + "<title>" + title + "</title>\n</head>\n<body>\n<h1>" + title +
         "</h1>\n<pre>" + escaped(*status_table(status_json(node, workers))) + "</pre>\n" + kFoot;
}

}  // namespace azimuth
