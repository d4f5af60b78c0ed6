// Owns objects and lists them in insertion order. Iteration therefore does not depend on their
// addresses, which lets the simulator replay a run. Used by one thread.
#pragma once

#include <list>
#include <memory>
#include <unordered_map>
#include <vector>

namespace azimuth {

template <class T>
class OwnedList {
 public:
  T& add(std::unique_ptr<T> object) {
    T& added = *object;
    places_.emplace(&added, all_.insert(all_.end(), std::move(object)));
    return added;
  }
  // Removes and returns `object`, which must be in the list. Takes constant time.
  std::unique_ptr<T> take(const T& object) {
    const auto place = places_.extract(&object).mapped();
    std::unique_ptr<T> taken = std::move(*place);
    all_.erase(place);
    return taken;
  }
  // Returns a copy of the pointers, for loops that call add() or take().
  std::vector<T*> snapshot() const {
    std::vector<T*> copy;
    copy.reserve(size());
    for (const auto& each : all_) copy.push_back(each.get());
    return copy;
  }

  auto begin() const { return all_.begin(); }
  auto end() const { return all_.end(); }
  std::size_t size() const { return all_.size(); }

 private:
  std::list<std::unique_ptr<T>> all_;
  std::unordered_map<const T*, typename decltype(all_)::iterator> places_;
};

}  // namespace azimuth
