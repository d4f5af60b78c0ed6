// Lets a unit test read a file of the repository.
#pragma once

#include <string>

namespace azimuth {

// The absolute path of the file `relative`, which counts from the repository's root.
std::string in_source_tree(const std::string& relative);

}  // namespace azimuth
