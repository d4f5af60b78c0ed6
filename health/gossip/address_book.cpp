#include "health/gossip/address_book.h"

#include <algorithm>
#include <set>
#include <utility>

#include "conf/endpoint.h"
#include "conf/limits.h"

namespace azimuth {
namespace {

// Returns the text in front of the first `end`, and removes both from `rest`.
std::string_view take_book_field(std::string_view& rest, char end) {
  const std::string_view field = rest.substr(0, rest.find(end));
  rest.remove_prefix(std::min(field.size() + 1, rest.size()));
  return field;
}

}  // namespace

AddressBook::AddressBook(std::vector<std::string> seeds, std::string_view saved)
    : seeds_(std::move(seeds)) {
  std::set<std::string> saved_seeds;
  // Ignore a last line that has no line break. It was only partly written, so its port may be cut
  // short.
  while (saved.find('\n') != std::string_view::npos) {
    std::string_view line = take_book_field(saved, '\n');
    const std::string_view kind = take_book_field(line, ' ');
    const std::string name(take_book_field(line, ' '));
    const std::string address(take_book_field(line, ' '));
    if (kind == "founding") founding_ = name;
    if (kind == "seed") saved_seeds.insert(name);
    if (kind == "node" && parse_endpoint(address).ok()) note(name, {address, false});
  }
  const auto was_seed = [&](const std::string& seed) { return saved_seeds.contains(seed); };
  if (seeds_.empty() != saved_seeds.empty() || !std::ranges::all_of(seeds_, was_seed))
    nodes_.clear();
}

void AddressBook::note(const std::string& id, Entry entry) {
  if (nodes_.size() < kMembersMax || nodes_.contains(id)) nodes_[id] = std::move(entry);
}

void AddressBook::update(std::uint32_t founding, const std::vector<const NodeRecord*>& others,
                         const std::vector<std::string>& removed) {
  const std::string cluster = std::to_string(founding);
  if (std::exchange(founding_, cluster) != cluster) nodes_.clear();
  for (auto& each : nodes_) each.second.lives = false;
  for (const NodeRecord* each : others) {
    if (!each->lives()) continue;
    // Accept a `founding` of 0 too, because a joining node does not know the cluster's id yet.
    if (each->takes_part() && (each->founding == founding || each->founding == 0)) {
      note(each->id, {each->address, true});
    } else {
      nodes_.erase(each->id);
    }
  }
  for (const std::string& id : removed) nodes_.erase(id);
}

void AddressBook::forget_missing(const std::vector<std::string>& voters) {
  std::erase_if(nodes_, [&](const auto& each) {
    return !each.second.lives && std::ranges::count(voters, each.first) == 0;
  });
}

std::vector<std::string> AddressBook::missing() const {
  std::vector<std::string> addresses;
  for (const auto& [id, entry] : nodes_) {
    if (!entry.lives) addresses.push_back(entry.address);
  }
  return addresses;
}

std::string AddressBook::text() const {
  if (nodes_.empty()) return "";
  std::string out = "founding " + founding_ + "\n";
  for (const std::string& seed : seeds_) out += "seed " + seed + "\n";
  for (const auto& [id, entry] : nodes_) out += "node " + id + " " + entry.address + "\n";
  return out;
}

}  // namespace azimuth
