#include "health/leadership/placement.h"

#include <algorithm>
#include <tuple>
#include <utility>

namespace azimuth {

std::size_t Preference::rank(std::string_view node, std::string_view zone,
                             std::string_view region) const {
  const auto found = std::ranges::find_if(names, [&](const std::string& name) {
    return name == node || name == zone || name == region;
  });
  return static_cast<std::size_t>(found - names.begin());
}

std::uint32_t Preference::digest() const {
  if (names.empty()) return 0;
  std::uint32_t hash = 2'166'136'261U;  // FNV-1a
  for (const std::string& name : names) {
    for (const char c : name + ",") hash = (hash ^ static_cast<unsigned char>(c)) * 16'777'619U;
  }
  return hash | 1U;
}

void Placement::on_rest() {
  fit_since_.clear();
  why_.clear();
}

std::string Placement::on_tick(Instant now, const Preference& preference,
                               std::vector<Candidate> better) {
  if (better.empty() || pinned_) {
    on_rest();
    if (!better.empty()) why_ = "the primary was put here by hand, and stays";
    return {};
  }
  std::map<std::string, Instant> fit;
  for (Candidate& each : better) {
    if (each.obstacle.empty() && each.digest != preference.digest()) {
      each.obstacle = each.id + " has another cluster.prefer, or a release without it";
    }
    if (each.obstacle.empty()) fit[each.id] = fit_since_.try_emplace(each.id, now).first->second;
  }
  fit_since_ = std::move(fit);
  // The best that is fit is waited for, even if a lesser one is ready: one move instead of two.
  const Candidate& best = *std::ranges::min_element(better, {}, [this](const Candidate& each) {
    const auto since = fit_since_.find(each.id);
    const bool unfit = since == fit_since_.end();
    return std::tuple(unfit, each.rank, unfit ? kNever : since->second);
  });
  if (!best.obstacle.empty()) {
    why_ = "the primary is wanted at " + best.id + ", but " + best.obstacle;
    return {};
  }
  const Duration wait = next_wait(now, preference.after);
  why_ = "the primary moves to " + best.id + " once that has been in sync for " +
         std::to_string((wait.ms + 999) / 1000) + " s";
  if (now - fit_since_[best.id] < wait) return {};
  count_attempt(now);
  fit_since_.clear();
  return best.id;
}

void Placement::pause_after_attempt(Instant now, Duration first) {
  paused_until_ = now + next_wait(now, first);
  count_attempt(now);
}

Duration Placement::next_wait(Instant now, Duration first) {
  if ((now - attempted_at_).ms > first.ms << (kDoublingsMax + 1)) attempts_ = 0;
  return {first.ms << attempts_};
}

void Placement::count_attempt(Instant now) {
  attempts_ = std::min(attempts_ + 1, kDoublingsMax);
  attempted_at_ = now;
}

}  // namespace azimuth
