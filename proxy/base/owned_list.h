// Owns objects, and lists them in the order in which they came. So what is done to each of them in
// turn does not depend on their addresses, and the simulator can replay it. Used by one thread.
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
  // `object` must be in the list. It takes constant time.
  std::unique_ptr<T> take(const T& object) {
    const auto place = places_.extract(&object).mapped();
    std::unique_ptr<T> taken = std::move(*place);
    all_.erase(place);
    return taken;
  }
  // A copy, for loops that add or take.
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
