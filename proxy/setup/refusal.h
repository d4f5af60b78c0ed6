// Why `azimuth init`, `join` or `token` does not go on: the cause, and the way out. Pure.
#pragma once

#include <stdexcept>
#include <utility>

#include "conf/result.h"

namespace azimuth::setup {

struct Refusal : std::runtime_error {
  using std::runtime_error::runtime_error;
};
// What was typed is wrong, so the same line will fail again.
struct Mistake : Refusal {
  using Refusal::Refusal;
};

// The value; or throws the error's message behind `context`.
template <class Thrown = Refusal, class T>
T must(Result<T> result, const std::string& context = {}) {
  if (!result.ok()) throw Thrown(context + result.error().message);
  return std::move(*result);
}

}  // namespace azimuth::setup
