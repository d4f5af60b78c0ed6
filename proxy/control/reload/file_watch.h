// Detects changes to the files that hold secrets: certificates, the password, the cluster key and
// ACL users. It compares signatures made from stat(). Since stat() follows symlinks, a swapped link
// counts as a change.
//
// Invariants: related files, such as a certificate and its key, count as one secret. A changed
// secret is reported only once two checks in a row see the same signature, so that a file is not
// reloaded while it is still being written. Owned by the control thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "conf/settings.h"

namespace azimuth {

struct WatchedSecret {
  enum class Kind : std::uint8_t { kListener, kRedisTls, kPeerTls, kPassword, kClusterKey, kUsers };
  Kind kind;
  std::string name;  // the name used in the settings, such as "listen.0" or "cluster.key_file"
  std::vector<std::string> paths;
  std::size_t listener = 0;
};

// Maps each secret's name to the signature of its files. Take the signatures before reading the
// files, so that a change during the read is noticed.
using FileSignatures = std::map<std::string, std::string>;
FileSignatures file_signatures(const Settings& settings);

class FileWatch {
 public:
  explicit FileWatch(const FileSignatures& read) { on_read(read); }

  // Records that all secrets were loaded successfully. `read` holds their signatures.
  void on_read(const FileSignatures& read);
  // Returns the secrets to reload because their files have changed. Every tenth call also returns
  // the secrets whose last reload failed (see set_fault()), even if their files are unchanged. For
  // example, a certificate that was not yet valid may be valid by now. Call once a second.
  std::vector<WatchedSecret> look(const Settings& settings);
  // Records why the secret `name` was refused, and logs the reason if it is new. An empty `why`
  // means that the secret was accepted.
  void set_fault(const std::string& name, const std::string& why);
  // Returns why the latest reload has failed, by the name of each such secret.
  std::map<std::string, std::string> faults() const;

 private:
  struct Watched {
    std::string seen, read;  // the files' signature at the last check, and at the last reload
    std::string fault;
  };
  std::map<std::string, Watched> watched_;
  std::uint64_t looks_ = 0;
};

}  // namespace azimuth
