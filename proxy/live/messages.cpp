#include "proxy/live/messages.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "health/base/wire.h"

namespace azimuth::live {
namespace {

enum class Tag : uint8_t {
  kQuery = 1,
  kExcerpt,
  kVitals,
  kLag,
  kEvent,
  kSample,
  kMore,
  kRankings,
  kRank,
  // This record has no content and acts as a flag. Older releases skip it.
  kWritesFail,
  kStep,
  kLeaseLack,
  kWorkersAreLimit  // a flag, too
};

using Sample = std::pair<int64_t, Load>;  // one slot of a History

constexpr size_t kTroubleBytesMax = 200;
constexpr size_t kEventRecordBytesMax = kNameBytesMax + kTitleBytesMax + kDetailBytesMax + 32;
constexpr size_t kMoreRecordBytes = 2;
constexpr uint64_t kWireTimeMax = uint64_t{1} << 50U;  // so that adding times cannot overflow

void time_field(auto& codec, auto& time) { codec.number(time, kWireTimeMax); }

// These encode and decode a text field. The encoder truncates the text to `sent_max` bytes. The
// decoder accepts longer texts, because a later release may raise that limit.
void short_text(Encoder& codec, std::string_view text, size_t sent_max) {
  codec.clipped(text, sent_max);
}
void short_text(Decoder& codec, std::string& text, size_t) { codec.text(text, kMessageBytesMax); }

void tenths(Encoder& codec, float value) {
  codec(static_cast<uint64_t>(std::llround(std::clamp(value, 0.0F, 1e15F) * 10)));
}
void tenths(Decoder& codec, float& value) { value = static_cast<float>(codec.in.number()) / 10; }

// Codes an enum. An unknown value from a later release is decoded as the first enumerator.
void open_choice(auto& codec, auto& value, auto last) {
  codec.byte(value, UINT8_MAX);
  if constexpr (kDecodes<decltype(codec)>) value = value <= last ? value : decltype(last){};
}

void step_fields(auto& codec, auto& step) {
  open_choice(codec, step.stage, StepStage::kSave);
  codec(step.percent, step.seconds_left, step.stalled_s);
}

void lack_fields(auto& codec, auto& lack) {
  open_choice(codec, lack.cause, LeaseLack::Cause::kTrails);
  codec(lack.round_trip_ms);
}

// Each message begins with its tag and the query.
void message_head(auto& codec, Tag tag, auto& query) {
  Tag found = tag;
  codec.byte(found, UINT8_MAX), codec.check(found == tag);
  codec(query.boot), time_field(codec, query.sent.ms);
  time_field(codec, query.after.slot), codec(query.after.event);
}

Query read_head(WireReader& in, Tag tag) {
  Query query;
  Decoder decoder{in};
  message_head(decoder, tag, query);
  return query;
}

WireWriter start_message(Tag tag, const Query& query) {
  WireWriter out;
  Encoder encoder{out};
  message_head(encoder, tag, query);
  return out;
}

}  // namespace

// A truncated Load does not invalidate its record, because an older release sends fewer figures.
void fields(auto& codec, MaybeConst<Load> auto& m) {
  for (const Figure& figure : kFigures) tenths(codec, m.*figure.field);
}

void fields(auto& codec, MaybeConst<Vitals> auto& m) {
  codec(m.epoch), codec.block(m.load, kMessageBytesMax), tenths(codec, m.cpu_percent);
  short_text(codec, m.server, kNameBytesMax);
  open_choice(codec, m.activity, Activity::kTakingCopy), tenths(codec, m.copy_percent);
  short_text(codec, m.trouble, kTroubleBytesMax), short_text(codec, m.source, kNameBytesMax);
  tenths(codec, m.stream_rate), tenths(codec, m.stream_wire_rate), codec(m.write_delay_us);
  if constexpr (kDecodes<decltype(codec)>) m.ranks = codec.more();
  if (!codec.more()) return;
  for (auto& count : m.refusals) codec(count);
  RedisUsage usage = m.usage.value_or(RedisUsage{});
  codec(m.pause.epoch, m.pause.ms);
  codec(usage.memory_bytes, usage.memory_bytes_max, usage.keys, usage.evicted_keys);
  if constexpr (kDecodes<decltype(codec)>) {
    if (usage.memory_bytes != 0) m.usage = usage;
  }
}

void fields(auto& codec, MaybeConst<ReplicaLag> auto& m) {
  short_text(codec, m.id, kNameBytesMax), codec(m.bytes, m.ms, m.too_far);
}

void fields(auto& codec, MaybeConst<Event> auto& m) {
  codec(m.number), time_field(codec, m.at.ms), open_choice(codec, m.tone, Tone::kBad);
  short_text(codec, m.name, kNameBytesMax), short_text(codec, m.title, kTitleBytesMax);
  short_text(codec, m.detail, kDetailBytesMax);
}

void fields(auto& codec, MaybeConst<Sample> auto& m) {
  time_field(codec, m.first), codec.block(m.second, kMessageBytesMax);
}

void fields(auto& codec, MaybeConst<Rank> auto& m) {
  codec.text(m.name, kMessageBytesMax), codec.text(m.detail, kMessageBytesMax);
  tenths(codec, m.rate), codec(m.reply_bytes, m.guarded);
}

namespace {

// Appends a record to the message `out`. If fewer than `spare` bytes would then be free in the
// message, appends nothing and returns false.
bool put_record(WireWriter& out, Tag tag, std::string_view record, size_t spare) {
  WireWriter framed;
  framed.u8(static_cast<uint8_t>(tag));
  framed.text(record);
  if (out.size() + framed.size() + spare > kMessageBytesMax) return false;
  out.raw(framed.bytes());
  return true;
}

// Gives each remaining record to `take(tag, decoder)`. Returns false if the message is malformed.
bool take_records(WireReader& in, auto take) {
  while (!in.at_end()) {
    const auto tag = static_cast<Tag>(in.u8());
    WireReader record = in.block(kMessageBytesMax);
    take(tag, Decoder{record});
    if (!record.ok()) in.fail();
  }
  return in.ok();
}

// Appends the events and samples after the cursor. Returns false if some did not fit.
bool put_news(WireWriter& out, const Journal& journal, Cursor after) {
  for (const Event& each : journal.timeline().events()) {
    if (each.number <= after.event) continue;
    if (!put_record(out, Tag::kEvent, to_wire(each), kMoreRecordBytes)) return false;
  }
  const History& history = journal.history();
  for (auto sample = history.upper_bound(after.slot); sample != history.end(); ++sample) {
    if (!put_record(out, Tag::kSample, to_wire(Sample(*sample)), kMoreRecordBytes)) return false;
  }
  return true;
}

}  // namespace

std::string encode_query(const Query& query) {
  WireWriter out = start_message(Tag::kQuery, query);
  out.boolean(query.wants_rankings);
  return out.take();
}

std::string encode_rankings(const Query& query, const Rankings& rankings) {
  WireWriter out = start_message(Tag::kRankings, query);
  for (size_t place = 0; place < kRanksMax; ++place) {
    for (size_t list = 0; list < rankings.size(); ++list) {
      if (place >= rankings[list].size()) continue;
      const std::string prefix(1, static_cast<char>(list));
      if (!put_record(out, Tag::kRank, to_wire(rankings[list][place], prefix), 0))
        return out.take();
    }
  }
  return out.take();
}

std::string encode_excerpt(const Query& query, Instant now, const Journal& journal) {
  WireWriter out = start_message(Tag::kExcerpt, query);
  out.number(static_cast<uint64_t>(now.ms));
  put_record(out, Tag::kVitals, to_wire(journal.vitals()), 0);
  if (journal.vitals().writes_fail) put_record(out, Tag::kWritesFail, {}, 0);
  if (journal.vitals().workers_are_limit) put_record(out, Tag::kWorkersAreLimit, {}, 0);
  if (journal.vitals().step.stage != StepStage::kNone) {
    WireWriter step;
    Encoder encoder{step};
    step_fields(encoder, journal.vitals().step);
    put_record(out, Tag::kStep, step.bytes(), kEventRecordBytesMax + kMoreRecordBytes);
  }
  if (journal.vitals().lease_lack) {
    WireWriter lack;
    Encoder encoder{lack};
    lack_fields(encoder, journal.vitals().lease_lack);
    put_record(out, Tag::kLeaseLack, lack.bytes(), kEventRecordBytesMax + kMoreRecordBytes);
  }
  for (const ReplicaLag& lag : journal.vitals().lags) {
    if (!put_record(out, Tag::kLag, to_wire(lag), kEventRecordBytesMax + kMoreRecordBytes)) break;
  }
  if (!put_news(out, journal, query.after)) put_record(out, Tag::kMore, {}, 0);
  return out.take();
}

std::optional<Query> decode_query(std::string_view bytes) {
  WireReader in(bytes);
  Query query = read_head(in, Tag::kQuery);
  query.wants_rankings = !in.at_end() && in.boolean();
  return in.ok() ? std::optional(query) : std::nullopt;
}

std::optional<Excerpt> decode_excerpt(std::string_view bytes) {
  WireReader in(bytes);
  Excerpt excerpt;
  excerpt.query = read_head(in, Tag::kExcerpt);
  Decoder{in}.number(excerpt.sent.ms, kWireTimeMax);
  const auto take = [&](Tag tag, Decoder record) {
    if (tag == Tag::kVitals) record(excerpt.vitals);
    if (tag == Tag::kWritesFail) excerpt.vitals.writes_fail = true;
    if (tag == Tag::kWorkersAreLimit) excerpt.vitals.workers_are_limit = true;
    if (tag == Tag::kStep) step_fields(record, excerpt.vitals.step);
    if (tag == Tag::kLeaseLack) lack_fields(record, excerpt.vitals.lease_lack);
    if (tag == Tag::kLag) record(excerpt.vitals.lags.emplace_back());
    if (tag == Tag::kEvent) record(excerpt.events.emplace_back());
    if (tag == Tag::kMore) excerpt.more = true;
    if (tag != Tag::kSample) return;
    Sample sample;
    record(sample);
    excerpt.history.insert(sample);
  };
  return take_records(in, take) ? std::optional(std::move(excerpt)) : std::nullopt;
}

std::optional<Rankings> decode_rankings(std::string_view bytes, const std::string& node,
                                        uint64_t boot) {
  WireReader in(bytes);
  if (read_head(in, Tag::kRankings).boot != boot) return std::nullopt;
  Rankings rankings;
  const auto take = [&](Tag tag, Decoder record) {
    if (tag != Tag::kRank) return;
    const size_t list = record.in.u8();
    if (list < rankings.size()) record(rankings[list].emplace_back(Rank{{}, {}, node}));
  };
  return take_records(in, take) ? std::optional(std::move(rankings)) : std::nullopt;
}

}  // namespace azimuth::live
