#include "proxy/shards/proof.h"

#include <algorithm>

#include "conf/defects.h"
#include "session/replication_info.h"
#include "session/reply_framer.h"

namespace azimuth::shards {
namespace {

constexpr uint64_t kPollPauseNsMax = 100 * kNsPerMs;

}  // namespace

std::optional<Mark> Mark::of(std::string_view info, uint64_t asked_ns, uint64_t answered_ns) {
  const std::optional<uint64_t> offset = written_offset(info);
  if (!offset) return std::nullopt;
  return Mark{asked_ns, answered_ns, std::string(info_value(info, "master_replid")), *offset,
              acknowledged_offsets(info).size()};
}

bool Proof::take(std::string_view info, const Mark& latest, uint64_t now_ns, uint64_t patience_ns) {
  const std::optional<uint64_t> applied =
      defective(Defect::kReplicaAsCurrent) ? latest.offset : applied_offset(info, latest.replid);
  if (goal_.asked_ns <= proved_ns_ || goal_.replid != latest.replid || applied >= latest.offset) {
    goal_ = latest;
  }
  const bool advanced = applied >= goal_.offset && goal_.asked_ns > proved_ns_;
  if (advanced) proved_ns_ = goal_.asked_ns;
  const uint64_t behind_ns = now_ns - goal_.answered_ns;
  prompt_ = behind_ns <= patience_ns && (advanced || prompt_);
  due_ns_ = advanced ? 0 : now_ns + std::min(behind_ns / 4, kPollPauseNsMax);
  return advanced;
}

bool shows_a_key(std::string_view reply) {
  ReplyReader reader(reply);
  for (ReplyElement element; reader.next(element) && !element.is_error();) {
    const bool is_number = element.type == ':' || element.type == '#';
    const bool is_no_type = element.type == '+' && element.text == "none";
    if (is_number ? element.integer > 0 : !element.text.empty() && !is_no_type) return true;
  }
  return false;
}

}  // namespace azimuth::shards
