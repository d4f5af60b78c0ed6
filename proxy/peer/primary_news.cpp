// The primary's node sends three kinds of frame to the nodes that forward commands to it. PACE
// holds the write delay for back-pressure. QUORUM holds the number of replicas that a `quorum`
// write needs. SAFE holds the "safe offset", which enough voters have replicated.
#include "proxy/peer/primary_news.h"

#include "health/base/lookup.h"
#include "proxy/peer/links.h"

namespace azimuth {
namespace {

bool differs_enough(std::uint32_t sent_us, std::uint32_t delay_us) {
  if (sent_us == 0 || delay_us == 0) return sent_us != delay_us;
  const std::uint64_t by = sent_us > delay_us ? sent_us - delay_us : delay_us - sent_us;
  return by * kPaceNewsParts >= sent_us;
}

}  // namespace

void PrimaryNews::on_commands_opened(Link& link) {
  look_at_quorum();
  if (++link.news_.command_streams != 1) return;
  // This is the link's first command stream. No updates were sent while the link had no such
  // stream, so send the quorum, the safe offset and the write delay now. The skipped updates do not
  // matter, because no request was waiting for a reply on this link.
  if (quorum_sent_.raises != 0) send_quorum(link, quorum_sent_.now, quorum_sent_.now);
  if (lease_ != nullptr) send_safe(link, lease_->safe.get());
  tell_pace(link);
}

// --- PACE --------------------------------------------------------------------------------------

void PrimaryNews::set_pace(std::uint32_t delay_us) {
  if (std::exchange(own_pace_us_, delay_us) == delay_us) return;
  for (const auto& link : links_.accepted_) tell_pace(*link);
}

void PrimaryNews::tell_pace(Link& link) {
  LinkNews& news = link.news_;
  if (news.command_streams == 0 || !differs_enough(news.pace_us, own_pace_us_)) return;
  const std::uint64_t now_ms = links_.now_ms();
  // Limit the rate of PACE frames. A later tick sends the new delay.
  if (own_pace_us_ != 0 && now_ms - news.pace_sent_ms < kPaceTellMs) return;
  news.pace_us = own_pace_us_;
  news.pace_sent_ms = now_ms;
  link.put_frame(FrameType::kPace, 0, encode_number(own_pace_us_));
}

void PrimaryNews::on_pace(Link& link, std::string_view payload) {
  const auto delay_us = decode_pace(payload);
  if (!delay_us) return link.protocol_error("a PACE that makes no sense");
  if (!link.opener() || std::exchange(link.news_.pace_us, *delay_us) == *delay_us) return;
  if (pace_changed_) pace_changed_();
}

std::uint32_t PrimaryNews::pace_us(const SocketAddress& address) const {
  const auto* peer = find_in(links_.peers_, address_text(address, false));
  return peer != nullptr && peer->link != nullptr ? peer->link->news_.pace_us : 0;
}

void PrimaryNews::on_link_dead(const Link& link) {
  if (link.news_.pace_us != 0) pace_lost_ = true;
}

void PrimaryNews::report_lost_pace() {
  if (std::exchange(pace_lost_, false) && pace_changed_) pace_changed_();
}

// --- QUORUM ------------------------------------------------------------------------------------

void PrimaryNews::look_at_quorum() {
  if (quorum_ == nullptr) return;
  const QuorumCount::Seen seen = quorum_->seen();
  if (seen == quorum_sent_) return;
  const std::uint16_t since = seen.since(std::exchange(quorum_sent_, seen));
  for (const auto& link : links_.accepted_) send_quorum(*link, since, seen.now);
}

// Sends the quorum, which is the number of replicas that a `quorum` write needs. `now` is its
// current value, and `since` is its highest value since the last QUORUM frame. Both values are
// sent, because a write must meet the highest quorum that applied while it was in flight. For
// example, if the quorum went from 1 to 2 and back, the peer gets 2 and then 1. The peer's pending
// writes then wait for 2 replicas.
void PrimaryNews::send_quorum(Link& link, std::uint16_t since, std::uint16_t now) {
  if (link.news_.command_streams == 0) return;
  link.put_frame(FrameType::kQuorum, 0, encode_number(since));
  if (now != since) link.put_frame(FrameType::kQuorum, 0, encode_number(now));
}

void PrimaryNews::on_quorum(Link& link, std::string_view payload) {
  const auto replicas = decode_quorum(payload);
  if (!replicas) return link.protocol_error("a QUORUM that makes no sense");
  if (!link.opener() || link.news_.quorum == *replicas) return;
  link.news_.quorum = *replicas;
  link.pass_quorum_to_streams(*replicas);
}

// --- AWAIT and SAFE ----------------------------------------------------------------------------

void PrimaryNews::await_safe(Link& link) {
  const std::uint64_t now_ms = links_.now_ms();
  if (now_ms - link.news_.await_sent_ms < kTellCopiesMs / 4) return;
  link.news_.await_sent_ms = now_ms;
  link.put_frame(FrameType::kAwait, 0, {});
}

void PrimaryNews::on_await(Link& link) {
  if (link.opener()) return;
  link.news_.safe_awaited_until_ms = links_.now_ms() + kTellCopiesMs;
  if (awaited_) awaited_();
}

bool PrimaryNews::awaits_copies() const {
  return lease_ != nullptr && links_.now_ms() < lease_->copies_awaited_ms.load() + kTellCopiesMs;
}

bool PrimaryNews::tell_safe() {
  if (lease_ == nullptr) return false;
  const Position safe = lease_->safe.get();
  bool awaited = false;
  for (const auto& link : links_.accepted_) {
    if (links_.now_ms() >= link->news_.safe_awaited_until_ms) continue;
    awaited = true;
    send_safe(*link, safe);
  }
  return awaited;
}

void PrimaryNews::send_safe(Link& link, Position safe) {
  if (link.news_.command_streams == 0 || link.news_.safe == safe) return;
  link.news_.safe = safe;
  link.put_frame(FrameType::kSafe, 0, encode_safe(safe));
}

void PrimaryNews::on_safe(Link& link, std::string_view payload) {
  const auto safe = decode_safe(payload);
  if (!safe) return link.protocol_error("a SAFE that makes no sense");
  if (!link.opener() || link.news_.safe == *safe) return;
  link.news_.safe = *safe;
  if (safe_changed_) safe_changed_();
}

}  // namespace azimuth
