#include "proxy/control/saved_addresses.h"

#include <utility>
#include <vector>

#include "proxy/base/clock.h"

namespace azimuth {
namespace {

// For this long after the start, only the configured gossip seeds are contacted. The members'
// addresses saved on disk are less reliable, since one of them may belong to another machine by
// now.
constexpr Duration kSeedsHeadStart = seconds(3);
// How long the address of a missing non-voting member is kept. It must expire eventually, because
// an operator may switch such a member off for good without removing it from the cluster.
constexpr Duration kMissingReaderKept = seconds(86'400);
constexpr const char* kAddressesNotSavedEvent = "addresses_not_saved";

std::vector<std::string> seeds_as_written(const ClusterSettings& cluster) {
  std::vector<std::string> seeds;
  seeds.reserve(cluster.seeds.size());
  for (const Endpoint& each : cluster.seeds) seeds.push_back(to_string(each));
  return seeds;
}

}  // namespace

SavedAddresses::SavedAddresses(Group& group, const ClusterSettings& cluster)
    : group_(group),
      file_(group.data_dir(), saved::kAddresses, kAddressesNotSavedEvent),
      text_(group.data_dir().read(saved::kAddresses)),
      book_(seeds_as_written(cluster), text_),
      use_from_(clock_now() + (cluster.seeds.empty() ? Duration{} : kSeedsHeadStart)) {}

void SavedAddresses::update() {
  file_.poll();
  const GroupState& state = group_.state();
  // A node that has not joined a cluster yet, or has left its cluster, ignores the saved addresses
  // and uses only the configured seeds.
  if (state.electorate.version == 0 || group_.after_leave()) return group_.set_further_seeds({});
  const Instant now = clock_now();
  book_.update(state.founding, group_.messenger().gossip().nodes(), state.electorate.removed);
  if (book_.missing().empty() || group_.topology()->vacant()) {
    forget_at_ = kNever;
  } else if (now >= forget_at_) {
    book_.forget_missing(state.electorate.voters);
    forget_at_ = kNever;
  } else {
    forget_at_ = earlier_of(forget_at_, now + kMissingReaderKept);
  }
  if (now >= use_from_) group_.set_further_seeds(book_.missing());
  if (std::string text = book_.text(); text != text_ || file_.failed()) {
    text_ = std::move(text);
    file_.replace(text_);
  }
}

}  // namespace azimuth
