// What the rules have to know of the libraries for job queues. Pure.
#pragma once

#include <cstddef>
#include <string_view>

#include "health/merge/effects.h"

namespace azimuth::merge {

// BullMQ adds this member with each job, and an idle worker pops it. Losing it delays that worker
// by its polling interval, and nothing is decided by whether it was there.
inline bool is_wakeup(const Effect& effect) {
  return effect.style == Style::kZset && effect.key.ends_with(":marker") &&
         (effect.op == Op::kTrim || effect.part == "0" || effect.part == "1");
}

// The id of the Sidekiq or Celery job in a list's element; empty if it is none. Both sides push the
// same job if a client repeats its push, or if both find it due, and the two elements then differ
// in their times. The job's arguments come before its id, and may have a field of the same name.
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
