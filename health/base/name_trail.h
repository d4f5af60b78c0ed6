// Decides from successive DNS answers whether a host name has "left" an address, that is, no longer
// points to it. Connections to that address must then move to a current one.
//
// One answer without the address proves nothing, because many name servers return only a few
// addresses at a time. So the same answer must come several times in a row. A name "rotates" if
// earlier addresses keep coming back. For a rotating name there is a second condition: the address
// must be absent for much longer than any address that came back had been. Pure.
#pragma once

#include <cstddef>
#include <map>
#include <set>
#include <string>

#include "conf/instant.h"

namespace azimuth {

class NameTrail {
 public:
  static constexpr unsigned kLikeAnswersLeast = 10;
  // If no answer has contained an address for this long, has_left() returns true for that address,
  // even if the answers keep changing.
  static constexpr Duration kMemory = seconds(300);
  static constexpr std::size_t kAddressesMax = 256;

  // An empty answer is a failed lookup, and changes nothing.
  void on_answer(const std::set<std::string>& addresses, Instant now);
  // Whether the last answer lacks `address`; false before the first answer.
  bool lacks(const std::string& address) const {
    return !answer_.empty() && !answer_.contains(address);
  }
  bool has_left(const std::string& address) const;
  // Whether the caller should repeat the lookup soon. That is so if the last answer lacks
  // `address`, but there are too few answers yet to be sure that the address is gone.
  bool in_doubt(const std::string& address) const {
    return lacks(address) && !rotates() && like_answers_ < kLikeAnswersLeast;
  }

 private:
  // A single return to an old address is not rotation: it may be a failover that was undone.
  bool rotates() const { return returns_ > 1; }

  std::set<std::string> answer_;
  unsigned like_answers_ = 0;
  std::map<std::string, Instant> named_;  // when each address was last in an answer
  unsigned returns_ = 0;                  // how many answers have brought an earlier address back
  Duration longest_absence_{};  // the longest time that an address was absent before it came back
  Instant first_answer_{}, last_answer_{}, last_return_{};
};

}  // namespace azimuth
