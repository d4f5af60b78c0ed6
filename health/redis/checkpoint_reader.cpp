#include "health/redis/checkpoint_reader.h"

#include <utility>

namespace azimuth {
namespace {

std::string state_of_data(const InfoFields& info) {
  std::string state = std::to_string(info.keys());
  for (const char* const field : {"run_id", "master_replid", "master_repl_offset",
                                  "master_link_status", "number_of_functions"})
    state += " " + info.text(field);
  return state;
}

}  // namespace

bool CheckpointReader::has_read(const InfoFields& info) const {
  return read_ == state_of_data(info);
}

CheckpointReader::Commands CheckpointReader::ask(const InfoFields& info, int first_database) {
  found_.clear();
  should_retry_ = false;
  read_ = state_of_data(info);
  Commands commands;
  for (const auto& [database, keys] : info.keyspace()) {
    const bool may_be_alone = database != 0 && keys == 1;
    if ((database < first_database && !may_be_alone) || database > kCheckpointDatabaseMax) continue;
    if (database != 0) commands.push_back({"SELECT", std::to_string(database)});
    commands.push_back({"GET", kCheckpointKey});
  }
  if (commands.size() > 1) commands.push_back({"SELECT", "0"});
  if (info.number("number_of_functions") != 0)
    commands.push_back({"FUNCTION", "LIST", "LIBRARYNAME", kCheckpointLibrary});
  // The replica has refused the last read with MASTERDOWN, so allow stale reads just for these
  // commands. They are sent in one write, so no other client can read stale data in between.
  allows_stale_data_ = std::exchange(serves_no_stale_data_, false);
  if (allows_stale_data_) {
    commands.insert(commands.begin(), {"CONFIG", "SET", "replica-serve-stale-data", "yes"});
    commands.push_back({"CONFIG", "SET", "replica-serve-stale-data", "no"});
  }
  unanswered_ = commands.size();
  return commands;
}

void CheckpointReader::on_reply(const RedisReply& reply) {
  --unanswered_;
  if (reply.kind == RedisReply::Kind::kError) {
    using enum RedisRefusal;
    const RedisRefusal refusal = refusal_of(reply.text);
    denied_ |= refusal == kNoPerm;
    serves_no_stale_data_ |= refusal == kMasterDown;
    const bool is_temporary = refusal == kMasterDown || refusal == kBusy || refusal == kLoading;
    if (is_temporary) read_.clear();
    // MASTERDOWN in spite of the CONFIG SET means that Redis refuses that too, and always will.
    should_retry_ |= is_temporary && !(refusal == kMasterDown && allows_stale_data_);
  }
  const auto take = [&](const std::string& text) {
    if (auto checkpoint = checkpoint_from(text)) found_.push_back(std::move(*checkpoint));
  };
  take(reply.text);
  for (const std::string& element : reply.elements) take(element);
  // Discard an incomplete result, which might hold only the older of two checkpoints.
  if (read_.empty()) found_.clear();
}

void CheckpointReader::forget() { *this = {}; }

void CheckpointReader::retry_if_denied() {
  if (std::exchange(denied_, false)) read_.clear();
}

}  // namespace azimuth
