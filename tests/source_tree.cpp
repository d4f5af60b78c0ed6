// Only this file is compiled with the clone's path, so that ccache can reuse the large units of
// the tests in another clone.
#include "tests/source_tree.h"

namespace azimuth {

std::string in_source_tree(const std::string& relative) {
  return AZIMUTH_SOURCE_DIR "/" + relative;
}

}  // namespace azimuth
