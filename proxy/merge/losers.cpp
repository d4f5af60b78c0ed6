#include "proxy/merge/losers.h"

#include <algorithm>
#include <array>
#include <ctime>
#include <fstream>
#include <nlohmann/json.hpp>
#include <stdexcept>
#include <utility>

#include "conf/key_patterns.h"
#include "proxy/base/base64.h"
#include "proxy/base/log.h"
#include "proxy/merge/redis.h"

namespace azimuth::merge {
namespace {

using Json = nlohmann::ordered_json;
// An ordered object copies its values recursively as it grows, so a deeply nested line would
// overflow the stack.
using ParsedJson = nlohmann::json;

std::string decoded(const std::string& text) {
  std::optional<std::string> bytes = from_base64(text);
  if (!bytes) throw std::invalid_argument("not base64");
  return std::move(*bytes);
}

// JSON holds only UTF-8, so a non-ASCII name is also stored in base64.
void put_name(Json& object, const std::string& field, const std::string& name) {
  object[field] = name;
  const bool ascii = std::all_of(name.begin(), name.end(), [](unsigned char c) { return c < 128; });
  if (!ascii) object[field + "_base64"] = to_base64(name);
}

std::string get_name(const ParsedJson& object, const std::string& field) {
  const auto exact = object.find(field + "_base64");
  return exact != object.end() ? decoded(*exact) : object.at(field).get<std::string>();
}

// Throws unless `value` is an integer that fits. The library would convert any number.
template <class Integer>
Integer get_integer(const ParsedJson& value) {
  const bool fits =
      value.is_number_unsigned()
          ? std::in_range<Integer>(value.get<std::uint64_t>())
          : value.is_number_integer() && std::in_range<Integer>(value.get<std::int64_t>());
  if (!fits) throw std::invalid_argument("not an integer in range");
  return value.get<Integer>();
}

// Hashes a line of the conflict log, to detect duplicates. The first field (the time) and those
// from the reason on are left out, since they may differ between attempts at the same merge.
std::size_t line_hash(std::string_view line) {
  line = line.substr(0, line.rfind(",\"reason\":"));
  return std::hash<std::string_view>()(line.substr(line.find(',') + 1));
}

std::string time_text() {
  const std::time_t now = std::time(nullptr);
  std::tm utc{};
  std::array<char, 32> text{};
  return {text.data(), std::strftime(text.data(), text.size(), "%FT%TZ", ::gmtime_r(&now, &utc))};
}

// Returns `loser` as one line of JSON, without the newline.
std::string to_line(const Loser& loser) {
  const Write& write = loser.loss.write;
  Json object;
  object["time"] = loser.time;
  object["merge"] = loser.merge;
  if (loser.unit != 0) object["unit"] = loser.unit;
  object["side"] = loser.loss.of_winner ? "winner" : "loser";
  object["database"] = loser.db == kUnknownDb ? Json() : Json(loser.db);
  put_name(object, "key", loser.key);
  object["type"] = kKindNames[static_cast<std::size_t>(write.kind)];
  put_name(object, "field", write.field);
  object["value"] = write.value ? Json(to_base64(*write.value)) : Json();
  if (!write.increment.empty()) object["increment"] = write.increment;
  if (write.field_expires_ms != 0) object["field_expires_ms"] = write.field_expires_ms;
  object["offset"] = loser.offset;
  object["reason"] = loser.loss.reason;
  if (!loser.formerly.empty()) object["formerly"] = loser.formerly;
  if (loser.loss.unreplaced) object["replaced"] = false;
  if (loser.of_cache) object["cache"] = true;
  return object.dump(-1, ' ', false, Json::error_handler_t::replace);
}

// Removes a last line that a crash has cut short. That line was never synced, so the repeated merge
// logs its write again.
void drop_torn_line(const std::filesystem::path& path) {
  std::ifstream file(path);
  if (!file.seekg(-1, std::ios::end) || file.get() == '\n') return;
  file.seekg(0);
  std::uintmax_t whole_bytes = 0;
  for (std::string line; std::getline(file, line).good();) whole_bytes += line.size() + 1;
  if (file.bad()) cannot("read", path);
  std::filesystem::resize_file(path, whole_bytes);
}

}  // namespace

std::optional<Loser> loser_from(std::string_view line) {
  try {
    const ParsedJson object = ParsedJson::parse(line);
    Loser loser;
    Write& write = loser.loss.write;
    object.at("time").get_to(loser.time);
    object.at("merge").get_to(loser.merge);
    if (object.contains("unit")) loser.unit = get_integer<UnitId>(object.at("unit"));
    loser.loss.of_winner = object.at("side") == "winner";
    const ParsedJson& db = object.at("database");
    loser.db = db.is_null() ? kUnknownDb : get_integer<int>(db);
    loser.key = get_name(object, "key");
    write.kind = kind_named(object.at("type").get<std::string>());
    write.field = get_name(object, "field");
    if (!object.at("value").is_null()) write.value = decoded(object.at("value"));
    write.increment = object.value("increment", "");
    if (object.contains("field_expires_ms"))
      write.field_expires_ms = get_integer<std::int64_t>(object.at("field_expires_ms"));
    loser.offset = get_integer<std::uint64_t>(object.at("offset"));
    object.at("reason").get_to(loser.loss.reason);
    loser.formerly = object.value("formerly", "");
    loser.loss.unreplaced = !object.value("replaced", true);
    loser.of_cache = object.value("cache", false);
    return loser;
  } catch (const std::exception&) {
    return std::nullopt;
  }
}

LosersReader::LosersReader(const std::filesystem::path& data_dir) {
  for (const char* name : {kOlderLosersName, kLosersName}) {
    const std::string path = data_dir / name;
    if (!std::filesystem::exists(path)) continue;
    if (!files_.emplace_back(File{path, std::ifstream(path)}).stream) unreadable_.push_back(path);
  }
}

void LosersReader::check() const {
  if (!unreadable_.empty()) throw Failure(unreadable_[0] + " cannot be read");
}

void LosersReader::each_line(const std::function<void(const LoggedLine&)>& take,
                             std::string_view part) {
  for (std::uint32_t file = 0; file < files_.size(); ++file) {
    LoggedLine line;
    for (line.place.file = file; std::getline(files_[file].stream, line.text);) {
      if (line.text.find(part) != std::string::npos) {
        line.loser = loser_from(line.text);
        take(line);
      }
      line.place.position += static_cast<std::streamoff>(line.text.size() + 1);
      ++line.place.number;
    }
  }
}

LoggedLine LosersReader::line_at(const LinePlace& place) {
  File& file = files_[place.file];
  LoggedLine line{place, {}, {}};
  file.stream.clear();
  if (file.position != place.position) file.stream.seekg(place.position);
  std::getline(file.stream, line.text);
  file.position = place.position + static_cast<std::streamoff>(line.text.size() + 1);
  line.loser = loser_from(line.text);
  return line;
}

std::string LosersReader::name_of(const LinePlace& place) const {
  return files_[place.file].name + ":" + std::to_string(place.number);
}

LosersFile::LosersFile(std::filesystem::path data_dir, std::string merge_id,
                       std::uint64_t bytes_max)
    : data_dir_(std::move(data_dir)), merge_id_(std::move(merge_id)), bytes_max_(bytes_max) {}

// For a file that might end before the fork, `unverified` took precedence over `excluded`.
void LosersFile::set_formerly_compared(const Split& split,
                                       const std::optional<std::vector<std::string>>& keys) {
  const bool may_be_old = split.evidence >= Evidence::kNone;
  unverified_keys_ = keys && !may_be_old ? *keys : std::vector<std::string>{"*"};
}

std::string LosersFile::former_reason(const std::string& key, std::string_view why) const {
  if (!unverified_keys_ || why == reason::kQuorumListeners) return {};
  const auto former = selects(*unverified_keys_, key) ? reason::kUnverified : reason::kExcluded;
  return std::string(former == why ? "" : former);
}

void LosersFile::add(int db, const std::string& key, std::uint64_t offset, const Loss& loss,
                     UnitId unit) {
  if (!file_) open();
  const bool of_cache = of_cache_ && loss.reason != reason::kNotCarried;
  const std::string line = to_line(
      {time_, merge_id_, db, key, offset, loss, unit, of_cache, former_reason(key, loss.reason)});
  if (known_.contains(line_hash(line))) return;
  if (file_->size() >= bytes_max_) make_room();
  file_->append(line + "\n");
  known_.insert(line_hash(line));
  in_newer_ = true;
  ++added_;
}

void LosersFile::add(const Change& change, const std::vector<Loss>& losses, UnitId unit) {
  for (const Loss& loss : losses) add(change.db, change.key, change.did.offset, loss, unit);
}

void LosersFile::take_pops(Change& change) {
  const bool has_pops = change.did.popped_shared() && !change.is_whole();
  change.forget_pops();
  if (!has_pops) return;
  const std::string why(change.withheld.empty() ? reason::kUnmerged : change.withheld);
  add(change, {{{Kind::kPops}, why}}, change.share.atomic ? change.share.unit : 0);
}

void LosersFile::sync() {
  if (file_) file_->sync();
}

void LosersFile::open() {
  time_ = time_text();
  drop_torn_line(data_dir_ / kLosersName);
  file_ = std::make_unique<OutputFile>(data_dir_ / kLosersName);
  const auto recall = [&](const std::string& line) { known_.insert(line_hash(line)); };
  in_older_ = each_line(kOlderLosersName, recall) != 0;
  in_newer_ = each_line(kLosersName, recall) != 0;
}

std::map<UnitId, std::string> LosersFile::units() const {
  std::map<UnitId, std::string> reasons;
  for (const char* name : {kOlderLosersName, kLosersName}) {
    each_line(name, [&](const std::string& line) {
      if (line.find(",\"unit\":") == std::string::npos) return;
      if (const auto loser = loser_from(line)) reasons.emplace(loser->unit, loser->loss.reason);
    });
  }
  return reasons;
}

std::uint64_t LosersFile::lines() const {
  const auto ignore = [](const std::string&) {};
  return each_line(kOlderLosersName, ignore) + each_line(kLosersName, ignore);
}

// Calls `take` with each line that this merge has in a file, and returns their number.
std::uint64_t LosersFile::each_line(const char* name, const TakeLine& take) const {
  const std::string merge_field = "\"merge\":" + Json(merge_id_).dump();
  std::ifstream file(data_dir_ / name);
  std::uint64_t count = 0;
  for (std::string line; std::getline(file, line);) {
    if (line.find(merge_field) == std::string::npos) continue;
    take(line);
    ++count;
  }
  return count;
}

void LosersFile::make_room() {
  if (in_older_) return file_->check_room();
  const std::filesystem::path older = data_dir_ / kOlderLosersName;
  log_warning("losers_rotated",
              {{"to", older.string()}, {"dropped_older", std::filesystem::exists(older)}});
  std::exchange(file_, nullptr)->rename(older);
  in_older_ = std::exchange(in_newer_, false);
  file_ = std::make_unique<OutputFile>(data_dir_ / kLosersName);
}

}  // namespace azimuth::merge
