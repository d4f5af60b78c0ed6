#include "health/redis/divergence.h"

#include <utility>

#include "conf/fnv.h"
#include "conf/letters.h"
#include "health/base/numbers.h"
#include "health/redis/server_release.h"

namespace azimuth {
namespace {

// Counts the failed calls that do not mean that a replica's data differs from the primary's. These
// are the calls of module commands, which have a dot in their name, and of CLUSTER SETSLOT. Valkey
// replicates SETSLOT, which fails at a replica that does not know the new node yet.
std::uint64_t failed_module_calls(const InfoFields& info) {
  std::uint64_t sum = 0;
  for (const auto& [key, value] : info.all()) {
    const bool is_modules = key.starts_with("cmdstat_") && key.find('.') != std::string_view::npos;
    if (is_modules || key == "cmdstat_cluster|setslot")
      sum += leading_number(named_part(value, "failed_calls", ','));
  }
  return sum;
}

}  // namespace

Divergence::Divergence(std::string_view saved) : saved_(saved) {
  found_ = take_until(saved, ' ') == "diverged";
  errors_ = leading_number(take_until(saved, ' '));
  module_errors_ = leading_number(take_until(saved, ' '));
  run_id_ = take_until(saved, '\n');
}

std::vector<std::string_view> Divergence::question() const {
  if (has_modules_) return {"INFO", "all"};
  return {"INFO"};
}

bool Divergence::has_copied(const InfoFields& info) const {
  const std::string run_id = info.text("run_id");
  const bool linked = info.text("master_link_status") == "up";
  if (linked && run_id == copying_run_id_) return true;
  const std::uint64_t held = info.number("repl_backlog_histlen");
  const bool untrimmed = held < info.number("repl_backlog_size");
  // A restarted server has done a full resync if it has received more replication bytes than its
  // backlog and its unapplied input account for. Redis reports `total_net_repl_input_bytes` since
  // version 7.
  if (run_id != run_id_) {
    const std::uint64_t unapplied =
        info.number("slave_read_repl_offset") - info.number("slave_repl_offset");
    return linked && untrimmed && info.number("total_net_repl_input_bytes") > held + unapplied;
  }
  // A partial resync keeps the former replication id as replid2, and keeps the backlog. So there
  // are two signs of a full copy: a new id without a replid2, or a backlog whose start has moved
  // although it is not full.
  const bool renamed = !replid_.empty() && replid_ != info.text("master_replid");
  return (renamed && info.text("second_repl_offset") == "-1") ||
         (untrimmed && backlog_first_ != 0 && backlog_size_ == info.number("repl_backlog_size") &&
          backlog_first_ < info.number("repl_backlog_first_byte_offset"));
}

void Divergence::observe(const InfoFields& info, bool leads) {
  std::uint64_t errors = 0;
  if (!info.read("unexpected_error_replies", errors)) return;
  const std::string run_id = info.text("run_id");
  if (info.number("loading") != 0) {
    if (info.number("master_sync_in_progress") != 0) copying_run_id_ = run_id;
    return;
  }
  const bool replica = info.text("role") != "master", was_found = found_;
  if (leads || (replica && has_copied(info))) {
    found_ = false;
    copying_run_id_.reset();
  }
  const std::uint64_t counted = errors_;
  const bool restarted = std::exchange(run_id_, run_id) != run_id;
  // Ignore the errors that a Redis process counted before it was first observed. They may come from
  // loading its AOF, or a later full copy may have repaired them.
  if (restarted) errors_ = errors;
  has_modules_ = replica && (info.has("module") || info.number("cluster_enabled") != 0);
  if (!has_modules_ || info.has("cmdstat_info")) {
    const std::uint64_t module_errors = failed_module_calls(info);
    // Any change of an error counter counts as a new error, except a change to 0, which comes from
    // CONFIG RESETSTAT. A module's error is ignored, because modules also replicate commands that
    // have failed at the primary.
    const bool rose = std::exchange(errors_, errors) != errors && errors != 0;
    const bool by_module = std::exchange(module_errors_, module_errors) != module_errors;
    if (replica && rose && !(by_module && module_errors != 0)) found_ = true;
  }
  replid_ = info.text("master_replid");
  if (const std::uint64_t first = info.number("repl_backlog_first_byte_offset");
      first != 0 || restarted) {
    backlog_first_ = first;
    backlog_size_ = info.number("repl_backlog_size");
  }
  if (!restarted && found_ == was_found && (replica || errors_ == counted)) return;
  saved_ = (found_ ? "diverged " : "whole ") + std::to_string(errors_) + " " +
           std::to_string(module_errors_) + " " + run_id + "\n";
}

std::uint64_t module_bits(const InfoFields& info) {
  std::uint64_t bits = 0;
  for (const auto& [key, value] : info.all()) {
    if (key != "module") continue;
    const std::uint64_t hash =
        fnv1a(named_part(value, "name", ','), fnv1a(named_part(value, "ver", ',')));
    for (const unsigned shift : {0U, 12U, 24U}) bits |= std::uint64_t{1} << (hash >> shift & 63U);
  }
  return bits;
}

std::string why_no_copy(const CopyNeeds& primary, const CopyNeeds& replica) {
  if (primary.databases == 0) return "the primary does not say what its Redis has";
  if (replica.databases < primary.databases)
    return "it lacks `databases " + std::to_string(primary.databases) + "`";
  if ((primary.modules & ~replica.modules) != 0)
    return "it lacks a module of the primary, or has another version of it";
  return can_copy(primary.format, replica.format) ? "" : "it is older than the primary's";
}

}  // namespace azimuth
