// What the files of cluster.users_dir say of each user, and whether a member's change of them is
// news to the cluster. No fault shows a password. Pure; the rules are in user_files.md.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "conf/result.h"
#include "health/config/change.h"

namespace azimuth::config {

// A user's rules must fit into a change.
inline constexpr std::size_t kUserFileBytesMax = 16 * kKiB;

// The bytes of each file, or why it cannot be read, by its name.
using Folder = std::map<std::string, Result<std::string>>;

struct FiledUser {
  std::string fault;  // names a file and its cause. Unless it is empty, the rest does not count
  std::vector<std::string> passwords;  // the current one first; none only for `default`
  std::vector<std::string> rules;      // for ACL SETUSER, with hashes for passwords
  bool opens = false;                  // default.rules says `nopass`
  std::uint64_t digest = 0;            // of name and rules; 0 stands for a user without files
};

// By the users' names.
std::map<std::string, FiledUser> users_in(const Folder& folder, const PasswordHash& hash);
// Redis's error for a user's rules, without a word that may be a misplaced password.
std::string rules_error(std::string_view error);

// A member's files for one user have changed between these digests.
struct FilesChange {
  std::uint64_t from = 0, to = 0;
};

// `history` is the value of Kind::kUserFiles, or null: the last digests that were applied.
bool is_current(const Item* history, std::uint64_t digest);
// False if the cluster has these files, or has had them and moved on while the member lagged.
bool is_news(const Item* history, FilesChange change);
std::string history_with(const Item* history, std::uint64_t digest);

}  // namespace azimuth::config
