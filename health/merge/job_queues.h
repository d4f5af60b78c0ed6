// Special cases in the merge rules for the job queue libraries BullMQ, Sidekiq and Celery. Pure.
#pragma once

#include <cstddef>
#include <string_view>

#include "health/merge/effects.h"

namespace azimuth::merge {

// Whether `effect` only adds or pops BullMQ's wake-up signal. BullMQ adds this sorted-set member
// with each job, and an idle worker pops it. Losing the signal only delays that worker by its
// polling interval.
inline bool is_wakeup(const Effect& effect) {
  return effect.style == Style::kZset && effect.key.ends_with(":marker") &&
         (effect.op == Op::kTrim || effect.part == "0" || effect.part == "1");
}

// Returns the id of the Sidekiq or Celery job in a list element; empty if the element is no job.
// Both sides of a network split can push the same job, as when a client retries or a scheduled job
// falls due. The two elements then differ in their timestamps, so only the id shows the duplicate.
// The last matching field counts, because the job's arguments come first and may use the same name.
inline std::string_view job_id_of(std::string_view element) {
  const auto has = [&](std::string_view field) { return element.find(field) != element.npos; };
  if (!element.starts_with('{')) return {};
  std::string_view field;
  if (has(R"("class":")")) field = R"("jid":")";
  if (has(R"("delivery_tag": ")") && has(R"("task": ")")) field = R"("correlation_id": ")";
  const std::size_t at = field.empty() ? element.npos : element.rfind(field);
  if (at == element.npos) return {};
  element.remove_prefix(at + field.size());
  return element.substr(0, element.find('"'));
}

}  // namespace azimuth::merge
