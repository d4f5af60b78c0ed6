// The exceptions that abort `azimuth init`, `join` and `token`. Each message gives the cause and a
// remedy. Pure.
#pragma once

#include <stdexcept>
#include <utility>

#include "conf/result.h"

namespace azimuth::setup {

struct Refusal : std::runtime_error {
  using std::runtime_error::runtime_error;
};
// An error in the user's input. Running the same command again would fail again.
struct Mistake : Refusal {
  using Refusal::Refusal;
};

// Returns the result's value. On an error, throws `Thrown` with `context` followed by the error's
// message.
template <class Thrown = Refusal, class T>
T must(Result<T> result, const std::string& context = {}) {
  if (!result.ok()) throw Thrown(context + result.error().message);
  return std::move(*result);
}

}  // namespace azimuth::setup
