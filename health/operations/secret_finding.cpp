#include "health/operations/secret_finding.h"

#include <format>

#include "conf/text.h"

namespace azimuth {

Finding secret_refused(const std::string& secret, const std::string& fault) {
  return warning_of(
      "secret_refused", secret,
      std::format("{} keeps its old secret, since the new file is refused: {}", secret, fault),
      "correct the file, or put the old one back, before this node restarts. Azimuth reads it "
      "again within seconds");
}

Findings secrets_refused_elsewhere(const NodeSetups& setups, const std::string& self) {
  Findings all;
  for (const auto& [id, node] : setups) {
    if (id == self || node.refused_secrets.empty() || node.role == NodeSetup::Role::kRemoved)
      continue;
    all.push_back(warning_of(
        "secret_refused", "node " + id,
        std::format("{} keeps an old secret, since it has refused the new files of {}", id,
                    joined(node.refused_secrets)),
        std::format("see `azimuth status` at {}, and correct the files before it restarts", id)));
  }
  return all;
}

}  // namespace azimuth
