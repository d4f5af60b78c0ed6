#include "proxy/redis/position_tags.h"

#include <algorithm>

namespace azimuth {

void BatchTag::lose() {
  for (ScopePart& part : parts) {
    if (unannounced) part.number = part.scope->show(part.number);
    if (part.number != 0) part.scope->lose(part.number);
  }
}

void PositionTags::add_scope(const std::shared_ptr<Scope>& scope, bool at_primary) {
  std::vector<ScopePart>& parts = open().parts;
  const auto same = [&](const ScopePart& each) { return each.scope == scope; };
  if (std::any_of(parts.begin(), parts.end(), same)) return;
  parts.push_back({scope, at_primary ? scope->last() : 0});
}

void PositionTags::ask(uint64_t epoch, uint64_t now_ms, uint32_t now_us) {
  open_.epoch = epoch;
  open_.asked_ms = now_ms;
  asked_.push_back(skip());
  queue_.push(own_entry(Topic::kTag, now_us), {}, queue_.position_question(), false);
}

BatchTag PositionTags::skip() {
  due_ = false;
  return std::exchange(open_, {});
}

void PositionTags::show_oldest() {
  BatchTag& batch = asked_.empty() ? open_ : asked_.front();
  batch.shown = true;
  for (ScopePart& part : batch.parts) part.number = part.scope->show(part.number);
}

std::optional<BatchTag> PositionTags::take() {
  if (asked_.empty()) return std::nullopt;
  std::optional<BatchTag> tag = std::move(asked_.front());
  asked_.pop_front();
  tag->unannounced = std::exchange(unannounced_, false);
  tag->wrote |= std::exchange(wrote_, false);
  return tag;
}

bool PositionTags::oldest_was_sent() {
  const auto role = queue_.find(
      [](const Entry& entry, uint64_t) { return entry.topic == Topic::kTag || entry.tags; });
  return role.index != queue_.size() && role.place < queue_.sent();
}

std::vector<const BatchTag*> PositionTags::unplaced(bool held_back) {
  announce();
  std::vector<const BatchTag*> found;
  for (const BatchTag& tag : asked_) {
    if (tag.shown && (!held_back || oldest_was_sent())) found.push_back(&tag);
  }
  return found;
}

void PositionTags::drop() {
  announce();
  for (BatchTag& tag : asked_) tag.lose();
  skip().lose();
  asked_.clear();
  wrote_ = false;
}

}  // namespace azimuth
