// Parses the users in the files of cluster.users_dir, and decides whether a member's changed files
// are new to the cluster. No error message shows a password. Pure; the rules are in user_files.md.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "conf/result.h"
#include "health/config/change.h"

namespace azimuth::config {

// The size limit of one file. A user's rules must fit into one Change.
inline constexpr std::size_t kUserFileBytesMax = 16 * kKiB;

// Maps each file's name to its content, or to the error from reading it.
using Folder = std::map<std::string, Result<std::string>>;

struct FiledUser {
  // An error that names the faulty file. If it is set, the other fields are invalid.
  std::string fault;
  // The user's passwords, with the current one first. Only the user `default` may have none.
  std::vector<std::string> passwords;
  std::vector<std::string> rules;  // the arguments for ACL SETUSER, with hashed passwords
  bool opens = false;              // default.rules says `nopass`
  std::uint64_t digest = 0;        // a hash of the name and rules; 0 for a user without files
};

// Returns the users that the files define, by user name.
std::map<std::string, FiledUser> users_in(const Folder& folder, const PasswordHash& hash);
// Rewrites Redis's error about a user's rules, leaving out any word that may be a misplaced
// password.
std::string rules_error(std::string_view error);

// Says that a member's files for one user have changed. `from` and `to` are the old and the new
// value of `FiledUser::digest`.
struct FilesChange {
  std::uint64_t from = 0, to = 0;
};

// Whether `digest` identifies the files that the cluster applied last. `history` is the user's item
// of Kind::kUserFiles, which lists the latest digests, or null.
bool is_current(const Item* history, std::uint64_t digest);
// Whether the cluster should apply `change`. False if the cluster already has these files, or has
// replaced them with newer ones while the member lagged.
bool is_news(const Item* history, FilesChange change);
std::string history_with(const Item* history, std::uint64_t digest);

}  // namespace azimuth::config
