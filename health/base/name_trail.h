// Decides from a host name's answers when a connection has to leave the address that it uses.
//
// An address that one answer lacks has not been left: many name servers give a few of a name's
// addresses at a time. So the same answer must come several times in a row. A name that keeps
// returning to earlier addresses rotates, and must stay away for much longer than it ever has.
// Pure.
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
  // An address that no answer has had for so long is left, whatever the answers were.
  static constexpr Duration kMemory = seconds(300);
  static constexpr std::size_t kAddressesMax = 256;

  // An empty answer is a failed lookup, and changes nothing.
  void on_answer(const std::set<std::string>& addresses, Instant now);
  // Whether the last answer lacks `address`; false before the first one.
  bool lacks(const std::string& address) const {
    return !answer_.empty() && !answer_.contains(address);
  }
  bool has_left(const std::string& address) const;
  // More answers are needed soon, to tell whether the name has left `address`.
  bool in_doubt(const std::string& address) const {
    return lacks(address) && !rotates() && like_answers_ < kLikeAnswersLeast;
  }

 private:
  // One return is a failover that is undone.
  bool rotates() const { return returns_ > 1; }

  std::set<std::string> answer_;
  unsigned like_answers_ = 0;
  std::map<std::string, Instant> named_;  // when each address was last in an answer
  unsigned returns_ = 0;                  // answers that brought one of those back
  Duration longest_absence_{};            // that such an answer has ended
  Instant first_answer_{}, last_answer_{}, last_return_{};
};

}  // namespace azimuth
