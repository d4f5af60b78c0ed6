#include "proxy/live/messages.h"

#include <algorithm>
#include <cmath>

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
  kRank
};

constexpr size_t kTroubleBytesMax = 200;
constexpr size_t kEventRecordBytesMax = kNameBytesMax + kTitleBytesMax + kDetailBytesMax + 32;
constexpr size_t kMoreRecordBytes = 2;
constexpr uint64_t kWireTimeMax = uint64_t{1} << 50U;  // leaves room for sums

void put_text(WireWriter& out, std::string_view text, size_t bytes_max) {
  out.text(text.substr(0, bytes_max));
}
void put_time(WireWriter& out, int64_t time) { out.number(static_cast<uint64_t>(time)); }
int64_t get_time(WireReader& in) { return static_cast<int64_t>(in.number(kWireTimeMax)); }
void put_tenths(WireWriter& out, float value) {
  out.number(static_cast<uint64_t>(std::llround(std::clamp(value, 0.0F, 1e15F) * 10)));
}
float get_tenths(WireReader& in) { return static_cast<float>(in.number()) / 10; }

// An enumerator of a later release reads as the first one.
template <class Enum>
Enum get_choice(WireReader& in, Enum last) {
  const uint8_t value = in.u8();
  return value <= static_cast<uint8_t>(last) ? static_cast<Enum>(value) : Enum{};
}

void put_load(WireWriter& out, const Load& load) {
  WireWriter block;
  for (const Figure& figure : kFigures) put_tenths(block, load.*figure.field);
  out.text(block.bytes());
}
Load get_load(WireReader& in) {
  WireReader block = in.block(kMessageBytesMax);
  Load load;
  for (const Figure& figure : kFigures) load.*figure.field = get_tenths(block);
  return load;
}

WireWriter start_message(Tag tag, const Query& query) {
  WireWriter out;
  out.u8(static_cast<uint8_t>(tag));
  out.number(query.boot);
  put_time(out, query.sent.ms);
  put_time(out, query.after.slot);
  out.number(query.after.event);
  return out;
}
Query get_query(WireReader& in, Tag tag) {
  if (in.u8() != static_cast<uint8_t>(tag)) in.fail();
  return {in.number(), {get_time(in)}, {get_time(in), in.number()}};
}

WireWriter vitals_record(const Vitals& vitals) {
  WireWriter out;
  out.number(vitals.epoch);
  put_load(out, vitals.load);
  put_tenths(out, vitals.cpu_percent);
  put_text(out, vitals.server, kNameBytesMax);
  out.u8(static_cast<uint8_t>(vitals.activity));
  put_tenths(out, vitals.copy_percent);
  put_text(out, vitals.trouble, kTroubleBytesMax);
  put_text(out, vitals.source, kNameBytesMax);
  put_tenths(out, vitals.stream_rate);
  put_tenths(out, vitals.stream_wire_rate);
  out.number(vitals.write_delay_us);
  for (const uint64_t count : vitals.refusals) out.number(count);
  out.number(vitals.pause.epoch);
  out.number(vitals.pause.ms);
  const RedisUsage usage = vitals.usage.value_or(RedisUsage{});
  for (const uint64_t each :
       {usage.memory_bytes, usage.memory_bytes_max, usage.keys, usage.evicted_keys}) {
    out.number(each);
  }
  return out;
}
void get_vitals(WireReader& in, Vitals& vitals) {
  vitals.epoch = in.number();
  vitals.load = get_load(in);
  vitals.cpu_percent = get_tenths(in);
  vitals.server = in.text(kMessageBytesMax);
  vitals.activity = get_choice(in, Activity::kTakingCopy);
  vitals.copy_percent = get_tenths(in);
  vitals.trouble = in.text(kMessageBytesMax);
  vitals.source = in.text(kMessageBytesMax);
  vitals.stream_rate = get_tenths(in);
  vitals.stream_wire_rate = get_tenths(in);
  vitals.write_delay_us = in.number();
  vitals.ranks = !in.at_end();
  if (!vitals.ranks) return;
  for (uint64_t& count : vitals.refusals) count = in.number();
  vitals.pause = {in.number(), in.number()};
  const RedisUsage usage{in.number(), in.number(), in.number(), in.number()};
  if (usage.memory_bytes != 0) vitals.usage = usage;
}

WireWriter lag_record(const ReplicaLag& lag) {
  WireWriter out;
  put_text(out, lag.id, kNameBytesMax);
  out.number(lag.bytes);
  out.number(lag.ms);
  out.boolean(lag.too_far);
  return out;
}
ReplicaLag get_lag(WireReader& in) {
  return {std::string(in.text(kMessageBytesMax)), in.number(), in.number(), in.boolean()};
}

WireWriter event_record(const Event& event) {
  WireWriter out;
  out.number(event.number);
  put_time(out, event.at.ms);
  out.u8(static_cast<uint8_t>(event.tone));
  put_text(out, event.name, kNameBytesMax);
  put_text(out, event.title, kTitleBytesMax);
  put_text(out, event.detail, kDetailBytesMax);
  return out;
}
Event get_event(WireReader& in) {
  const auto text = [&in] { return std::string(in.text(kMessageBytesMax)); };
  return {in.number(), {get_time(in)}, get_choice(in, Tone::kBad), text(), text(), text()};
}

WireWriter rank_record(size_t list, const Rank& rank) {
  WireWriter out;
  out.u8(static_cast<uint8_t>(list));
  out.text(rank.name);
  out.text(rank.detail);
  put_tenths(out, rank.rate);
  out.number(rank.reply_bytes);
  out.boolean(rank.guarded);
  return out;
}
Rank get_rank(WireReader& in, const std::string& node) {
  const auto text = [&in] { return std::string(in.text(kMessageBytesMax)); };
  return {text(), text(), node, get_tenths(in), in.number(), in.boolean()};
}

// Returns false if the record would leave fewer than `spare` bytes in the message.
bool put_record(WireWriter& out, Tag tag, const WireWriter& record, size_t spare) {
  WireWriter framed;
  framed.u8(static_cast<uint8_t>(tag));
  framed.text(record.bytes());
  if (out.size() + framed.size() + spare > kMessageBytesMax) return false;
  out.raw(framed.bytes());
  return true;
}

// Returns false if some did not fit.
bool put_news(WireWriter& out, const Journal& journal, Cursor after) {
  for (const Event& each : journal.timeline().events()) {
    if (each.number <= after.event) continue;
    if (!put_record(out, Tag::kEvent, event_record(each), kMoreRecordBytes)) return false;
  }
  const History& history = journal.history();
  for (auto sample = history.upper_bound(after.slot); sample != history.end(); ++sample) {
    WireWriter record;
    put_time(record, sample->first);
    put_load(record, sample->second);
    if (!put_record(out, Tag::kSample, record, kMoreRecordBytes)) return false;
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
      if (!put_record(out, Tag::kRank, rank_record(list, rankings[list][place]), 0))
        return out.take();
    }
  }
  return out.take();
}

std::string encode_excerpt(const Query& query, Instant now, const Journal& journal) {
  WireWriter out = start_message(Tag::kExcerpt, query);
  put_time(out, now.ms);
  put_record(out, Tag::kVitals, vitals_record(journal.vitals()), 0);
  for (const ReplicaLag& lag : journal.vitals().lags) {
    if (!put_record(out, Tag::kLag, lag_record(lag), kEventRecordBytesMax + kMoreRecordBytes))
      break;
  }
  if (!put_news(out, journal, query.after)) put_record(out, Tag::kMore, {}, 0);
  return out.take();
}

std::optional<Query> decode_query(std::string_view bytes) {
  WireReader in(bytes);
  Query query = get_query(in, Tag::kQuery);
  query.wants_rankings = !in.at_end() && in.boolean();
  return in.ok() ? std::optional(query) : std::nullopt;
}

std::optional<Excerpt> decode_excerpt(std::string_view bytes) {
  WireReader in(bytes);
  Excerpt excerpt;
  excerpt.query = get_query(in, Tag::kExcerpt);
  excerpt.sent.ms = get_time(in);
  while (!in.at_end()) {
    const auto tag = static_cast<Tag>(in.u8());
    WireReader record = in.block(kMessageBytesMax);
    if (tag == Tag::kVitals) get_vitals(record, excerpt.vitals);
    if (tag == Tag::kLag) excerpt.vitals.lags.push_back(get_lag(record));
    if (tag == Tag::kEvent) excerpt.events.push_back(get_event(record));
    if (tag == Tag::kSample) excerpt.history.insert({get_time(record), get_load(record)});
    if (tag == Tag::kMore) excerpt.more = true;
    if (!record.ok()) in.fail();
  }
  if (!in.ok()) return std::nullopt;
  return excerpt;
}

std::optional<Rankings> decode_rankings(std::string_view bytes, const std::string& node,
                                        uint64_t boot) {
  WireReader in(bytes);
  if (get_query(in, Tag::kRankings).boot != boot) return std::nullopt;
  Rankings rankings;
  while (!in.at_end()) {
    const auto tag = static_cast<Tag>(in.u8());
    WireReader record = in.block(kMessageBytesMax);
    if (tag != Tag::kRank) continue;
    const size_t list = record.u8();
    if (list < rankings.size()) rankings[list].push_back(get_rank(record, node));
    if (!record.ok()) in.fail();
  }
  if (!in.ok()) return std::nullopt;
  return rankings;
}

}  // namespace azimuth::live
