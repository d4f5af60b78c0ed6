// Catch2 for the unit tests, in version 2 or 3. The tests use the names of version 2.
#pragma once

#if __has_include(<catch2/catch_test_macros.hpp>)
#include <catch2/catch_approx.hpp>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators_all.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

using Catch::Approx;

namespace Catch {
using Matchers::EndsWith;
using Matchers::StartsWith;
// NOLINTNEXTLINE(readability-identifier-naming): the library's name
inline auto Contains(const auto&... args) { return Matchers::ContainsSubstring(args...); }
}  // namespace Catch
#else
#include <catch2/catch.hpp>
#endif
