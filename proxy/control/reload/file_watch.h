// Notices when the files that hold secrets change: certificates, the password, the cluster key,
// users. It compares what stat() says, which follows links, so a swapped link counts like a
// rewritten file.
//
// Invariants: files that belong together are one secret. A secret is due only after its files have
// stayed the same from one look to the next, so that a writer can finish. Owned by the control
// thread.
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
  std::string name;  // as in the settings: "listen.0", "redis", "peer", "cluster.key_file" ...
  std::vector<std::string> paths;
  std::size_t listener = 0;
};

// What a secret's files looked like, by its name. Take it before they are read.
using FileStamps = std::map<std::string, std::string>;
FileStamps stamp_files(const Settings& settings);

class FileWatch {
 public:
  explicit FileWatch(const FileStamps& read) { on_read(read); }

  // All secrets were read and taken, as they looked in `read`.
  void on_read(const FileStamps& read);
  // Returns the secrets to read now: those that have changed, and now and then those that were
  // refused, since a certificate becomes valid by waiting. Call once a second.
  std::vector<WatchedSecret> look(const Settings& settings);
  // Records why a secret was refused, or with an empty `why` that it was taken. Logs a new reason.
  void set_fault(const std::string& name, const std::string& why);
  // One sentence for each secret that is refused at present.
  std::vector<std::string> faults() const;

 private:
  struct Watched {
    std::string seen, read;  // stamps
    std::string fault;
  };
  std::map<std::string, Watched> watched_;
  std::uint64_t looks_ = 0;
};

}  // namespace azimuth
