// A node's files on this machine: chooses their paths and their owner, and writes them.
//
// Invariants: no existing file is overwritten (the package's sample settings are renamed). Other
// users can never read a secret, even briefly. Errors are thrown as Refusal. Owned by the main
// thread.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

#include "proxy/setup/plan.h"
#include "proxy/tools/doctor_machine.h"

namespace azimuth::setup {

struct Home {
  Paths paths;
  bool is_system = false;        // true if the Linux package's paths are used, such as /etc/azimuth
  std::optional<Account> owner;  // the user that runs the node; unset for the current user
};

// Chooses where the node's files go. Uses `folder` if it is not empty. Otherwise uses the package's
// paths for root, and ~/.azimuth for other users.
Home find_home(const std::string& folder);
// Throws a Refusal if `home` already holds a node's settings, secrets or data.
void check_vacant(const Home& home);

// Writes a new node's settings and secrets, as described by a Plan. The destructor undoes these
// changes, unless keep() was called.
class Files {
 public:
  explicit Files(Home home) : home_(std::move(home)) {}
  ~Files();
  Files(const Files&) = delete;
  Files& operator=(const Files&) = delete;

  void write(const Plan& plan);
  // Replaces the settings that write() has written, atomically.
  void revise(const Plan& plan);
  // Has a file that the caller has made removed with the others.
  void add(std::string path) { made_.push_back(std::move(path)); }
  void keep() { kept_ = true; }

 private:
  void make_folder(const std::string& path, mode_t mode, bool is_nodes);
  void make_file(const std::string& path, const std::string& text, bool is_secret);

  const Home home_;
  std::vector<std::string> made_;  // the files and folders created so far, oldest first
  bool sample_moved_ = false, written_ = false, kept_ = false;
};

}  // namespace azimuth::setup
