#include "health/operations/takeover.h"

#include <algorithm>
#include <array>
#include <utility>

#include "conf/limits.h"
#include "conf/names.h"
#include "health/base/lookup.h"
#include "health/base/wire.h"
#include "health/leadership/choice.h"

namespace azimuth {
namespace {

constexpr std::array<std::string_view, 8> kTakeoverStageNames = {
    "waiting", "copying", "cut off", "following", "holding", "drained", "caught up", "committed"};
constexpr Duration kNoticeEvery = milliseconds(250);
constexpr Duration kNoticeEveryHeld = milliseconds(20);
// Each takeover attempt pauses the clients' writes. So an automatic retry waits until writes have
// flowed for at least this long.
constexpr Duration kResumeAfter = seconds(3);

bool is_held(TakeoverStage stage) {
  return stage >= TakeoverStage::kHolding && stage < TakeoverStage::kCommitted;
}

// Returns why `node` is unfit for the takeover, or "". Normally, a node is fit only if it
// replicates from the source (the external Redis that is being taken over). The option
// --without-source declares the source lost. With that option, a node that still replicates from
// the source is unfit.
std::string why_unfit(const std::string& node, TakeoverStage stage, const std::string& why,
                      const TakeoverTerms& terms) {
  if (!terms.without_source) return stage < TakeoverStage::kFollowing ? node + ": " + why : "";
  if (stage != TakeoverStage::kFollowing) return {};
  return node + " follows the source, which is not lost: take over without --without-source";
}

}  // namespace

std::string_view to_string(TakeoverStage stage) { return name_of(kTakeoverStageNames, stage); }

void fields(auto& codec, MaybeConst<TakeoverNotice> auto& m) {
  codec(m.boot, m.number, m.attempt), codec.number(m.stage, TakeoverStage::kCommitted);
  codec(m.terms.force, m.terms.without_source, m.terms.keep_source);
  codec.text(m.why, kReasonBytesMax), codec.list(m.ports, kTakeoverPortsMax, codec);
}

std::string encode(const TakeoverNotice& notice) { return to_wire(notice); }

std::optional<TakeoverNotice> decode_takeover_notice(std::string_view bytes) {
  return from_wire<TakeoverNotice>(bytes);
}

Takeover::Takeover(std::string node, std::uint64_t boot) : node_(std::move(node)) {
  own_.boot = boot;
}

bool Takeover::holds() const { return is_held(own_.stage); }

bool Takeover::awaits_commits() const {
  const auto is_later = [this](const std::string& other) { return other > node_; };
  if (sight_.voted || own_.terms.without_source) return false;
  return std::ranges::all_of(sight_.others, is_later) &&
         !(sight_.absent.empty() && short_of(TakeoverStage::kCommitted).empty());
}

void Takeover::on_sight(Instant now, Sight sight) {
  const bool shrunk = sight.members < sight_.members;
  sight_ = std::move(sight);
  if (shrunk && !sight_.voted && !sight_.leaves && !own_.terms.without_source) {
    if (committed()) own_.stage = TakeoverStage::kCaughtUp;
    give_up("the number of members has changed");
  }
  std::erase_if(notices_, [this](const auto& each) { return !is_in(each.first, sight_.others); });
  if (committed()) return;
  if (!holds()) own_.stage = sight_.stage;
  join(now);
  if (holds()) advance(now);
  const bool follows = own_.stage >= TakeoverStage::kFollowing;
  own_.why = (follows ? failure_ : sight_.why).substr(0, kReasonBytesMax);
}

void Takeover::on_notice(const std::string& from, TakeoverNotice notice) {
  TakeoverNotice& known = notices_[from];
  if (notice.boot != known.boot || notice.number > known.number) known = std::move(notice);
}

std::string Takeover::own_obstacle(const TakeoverTerms& terms) const {
  std::string why = why_unfit(node_, sight_.stage, sight_.why, terms);
  if (why.empty()) why = sight_.absent;
  if (!why.empty() || terms.force || sight_.unlike.empty()) return why;
  return node_ + ": " + sight_.unlike + "; --force takes over all the same";
}

std::string Takeover::obstacle(const TakeoverTerms& terms) const {
  if (own_.stage > TakeoverStage::kFollowing) return "a takeover is under way";
  std::string why = own_obstacle(terms);
  TakeoverStage furthest = sight_.stage;
  for (const std::string& node : sight_.others) {
    if (!why.empty()) return why;
    const auto found = notices_.find(node);
    if (found == notices_.end())
      return node + " does not copy from a source: it needs the same [source] and release";
    why = why_unfit(node, found->second.stage, found->second.why, terms);
    furthest = std::max(furthest, found->second.stage);
  }
  if (!why.empty() || furthest >= TakeoverStage::kCutOff) return why;
  return "no member has a whole copy of the source; " + node_ + ": " + sight_.why;
}

void Takeover::begin(Instant now, const TakeoverTerms& terms) {
  std::uint64_t last = own_.attempt;
  for (const auto& [node, notice] : notices_) last = std::max(last, notice.attempt);
  enter(now, last + 1, terms);
}

void Takeover::resume(const TakeoverTerms& terms) {
  own_.stage = TakeoverStage::kCommitted;
  own_.terms = terms;
}

// Joins the takeover attempt `attempt`. `without_source` means that the external Redis is lost and
// will never answer. There is nothing to wait for then, so skip straight to kCaughtUp.
void Takeover::enter(Instant now, std::uint64_t attempt, const TakeoverTerms& terms) {
  if (!holds()) held_since_ = now;
  own_.stage = terms.without_source ? TakeoverStage::kCaughtUp
               : holds()            ? std::min(own_.stage, TakeoverStage::kDrained)
                                    : TakeoverStage::kHolding;
  own_.attempt = attempt;
  own_.terms = terms;
  resume_at_ = now + kHoldMax + kResumeAfter;
  end_.reset();
  clients_checked_ = false;
  failure_.clear();
}

void Takeover::join(Instant now) {
  for (const auto& [node, notice] : notices_) {
    if (is_held(notice.stage) && notice.attempt > own_.attempt) {
      const std::string why = own_obstacle(notice.terms);
      enter(now, notice.attempt, notice.terms);
      if (!why.empty()) give_up(why);
    } else if (notice.stage == TakeoverStage::kCommitted && now >= resume_at_) {
      TakeoverTerms terms = notice.terms;
      terms.force = true;
      if (obstacle(terms).empty()) begin(now, terms);
    }
  }
}

void Takeover::advance(Instant now) {
  bool decided = false;
  for (const auto& [node, notice] : notices_) {
    if (notice.attempt != own_.attempt) continue;
    decided = decided || notice.stage == TakeoverStage::kCommitted;
    if (notice.stage == TakeoverStage::kFollowing) return give_up(notice.why);
    if (notice.stage < TakeoverStage::kFollowing) return give_up(node + ": " + notice.why);
  }
  if (end_ && sight_.replid == end_->replid && sight_.offset >= end_->offset) {
    own_.stage = TakeoverStage::kCaughtUp;
  }
  const bool all = decided || short_of(TakeoverStage::kCaughtUp).empty();
  if (!sight_.absent.empty() && !decided) {
    give_up(sight_.absent);
  } else if (own_.stage == TakeoverStage::kCaughtUp && all) {
    own_.stage = TakeoverStage::kCommitted;
  } else if (now >= held_since_ + kHoldMax) {
    give_up("it was given up after " + std::to_string(kHoldMax.ms) + " ms: " + awaited());
  }
}

std::vector<std::string> Takeover::short_of(TakeoverStage stage) const {
  std::vector<std::string> nodes = sight_.others;
  std::erase_if(nodes, [&](const std::string& node) {
    const TakeoverNotice* const notice = find_in(notices_, node);
    if (notice == nullptr) return false;
    return notice->stage == TakeoverStage::kCommitted ||
           (notice->attempt == own_.attempt && notice->stage >= stage);
  });
  return nodes;
}

std::string Takeover::awaited() const {
  const std::vector<std::string> silent = short_of(TakeoverStage::kHolding);
  if (!silent.empty()) return "no word from " + listed(silent);
  std::vector<std::string> busy = short_of(TakeoverStage::kDrained);
  if (own_.stage == TakeoverStage::kHolding) busy.push_back(node_);
  if (!busy.empty()) return "the source has not answered all requests of " + listed(busy);
  if (wants_end() != 0) return "the source does not answer " + node_;
  std::vector<std::string> behind = short_of(TakeoverStage::kCaughtUp);
  if (own_.stage == TakeoverStage::kDrained) behind.push_back(node_);
  return "the Redis of " + listed(behind) + " did not get the source's last writes";
}

void Takeover::on_drained(std::vector<std::uint16_t> ports) {
  if (own_.stage != TakeoverStage::kHolding) return;
  own_.stage = TakeoverStage::kDrained;
  own_.ports = std::move(ports);
  own_.ports.resize(std::min(own_.ports.size(), kTakeoverPortsMax));
}

std::uint64_t Takeover::wants_end() const {
  const bool wants = own_.stage == TakeoverStage::kDrained && !end_;
  return wants && short_of(TakeoverStage::kDrained).empty() ? own_.attempt : 0;
}

void Takeover::on_clients(bool are_direct) {
  clients_checked_ =
      !are_direct || short_of(TakeoverStage::kCaughtUp).size() < sight_.others.size();
}

void Takeover::on_end(std::uint64_t attempt, std::string replid, std::uint64_t offset) {
  if (attempt != 0 && attempt == wants_end()) end_ = End{std::move(replid), offset};
}

void Takeover::give_up(std::string why) {
  if (!holds()) return;
  own_.stage = sight_.stage;
  own_.ports.clear();
  failure_ = why.empty() ? "another member gave it up" : std::move(why);
}

std::optional<TakeoverNotice> Takeover::take_notice(Instant now) {
  if (own_ == told_ && now < tell_at_) return std::nullopt;
  tell_at_ = now + (holds() ? kNoticeEveryHeld : kNoticeEvery);
  ++own_.number;
  return told_ = own_;
}

}  // namespace azimuth
