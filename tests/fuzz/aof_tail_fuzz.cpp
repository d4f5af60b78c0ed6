// Feeds arbitrary bytes to the search for the unreplicated writes in an AOF. A tail is a part of
// the file, and holds whole transactions behind its doubtful part. If the bytes are commands, a
// fork is put between two of them: the tail must then be the writes behind it, however much of the
// file is read. The bytes are also read as the records of forks, from a file and from a datagram.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/fnv.h"
#include "conf/letters.h"
#include "health/merge/aof_tail.h"
#include "health/merge/fork_records.h"
#include "health/merge/timeline.h"
#include "pieces.h"

namespace azimuth::merge {
namespace {

bool is_named(const Words& words, std::string_view name) {
  return equal_ignoring_case(words[0], name);
}

// Returns the commands that change users' data.
std::string writes_among(std::string_view commands) {
  std::string writes;
  replay_aof(commands, 0, [&](const Words& words, std::uint64_t) {
    for (const char* name : {"ping", "replconf", "publish", "spublish", "script"}) {
      if (is_named(words, name)) return;
    }
    if (!is_bookkeeping(words)) writes += encode({words.begin(), words.end()});
  });
  return writes;
}

void check_any_tail(const AofEnd& file, std::uint64_t fork,
                    const std::optional<SharedEnd>& shared) {
  const std::optional<AofTail> tail = find_aof_tail(file, fork, shared);
  if (!tail || tail->commands.empty()) return;
  AGREE(file.bytes.find(tail->commands) != file.bytes.npos && file.bytes.ends_with(tail->expiries));
  AGREE(tail->commands.size() + tail->expiries.size() <= file.bytes.size());
  AGREE(tail->doubtful <= tail->commands.size() && tail->by_offsets == !shared);
  bool in_multi = false;
  replay_aof(tail->commands.substr(tail->doubtful), fork, [&](const Words& words, std::uint64_t) {
    if (!is_named(words, "multi") && !is_named(words, "exec")) return;
    AGREE(in_multi == is_named(words, "exec"));
    in_multi = !in_multi;
  });
  AGREE(!in_multi);
}

// Redis has loaded the file's last checkpoint, and the new primary has a beginning of the file.
void check_any_appended(std::string_view bytes, std::uint64_t choice) {
  const std::string_view last = bytes.substr(std::min(bytes.rfind("azimuth_"), bytes.size()));
  const Checkpoint loaded =
      checkpoint_from(last.substr(0, last.find_first_of("'\r"))).value_or(Checkpoint{});
  const std::string_view stream = bytes.substr(0, (choice >> 8U) % (bytes.size() + 1));
  for (const std::uint64_t fork : {loaded.offset, std::uint64_t{stream.size()}}) {
    const AofEnd file{loaded,
                      bytes,
                      (choice & 1U) != 0,
                      (choice & 2U) != 0,
                      (choice >> 2U) % 4,
                      (choice & 16U) != 0 ? fork : 0};
    check_any_tail(file, fork, std::nullopt);
    check_any_tail(file, fork, SharedEnd{loaded.replid, loaded.offset});
    if (const auto shared = shared_end_of(stream, fork)) check_any_tail(file, fork, shared);
    if (const auto loaded_end = loaded_end_of(file)) check_any_tail(file, fork, loaded_end);
  }
}

void check_any_records(std::string_view bytes) {
  ForkRecords records(bytes);
  records.on_message(bytes);
  for (const std::string& message : records.take_messages({})) records.on_message(message);
  AGREE(ForkRecords(records.text()).text() == records.text());
}

// What a primary has appended and replicated. Its checkpoints name their true offsets.
struct AppendedWrites {
  std::string file, stream;
  Checkpoint last{1, {1, 0}, "replid", 0};
  struct Boundary {
    std::size_t in_file, in_stream;
  };
  std::vector<Boundary> boundaries;  // the places outside transactions

  void add(const Command& command) { file += encode(command), stream += encode(command); }
  void add_checkpoint(bool as_key) {
    last.offset = stream.size();
    add(as_key ? set_checkpoint_key(to_text(last)) : load_checkpoint_library(to_text(last)));
  }
};

AppendedWrites appended_writes(std::string_view bytes) {
  AppendedWrites made;
  made.add({"SELECT", "0"});
  made.add_checkpoint(false);
  made.add_checkpoint(true);
  made.boundaries.push_back({made.file.size(), made.stream.size()});
  bool in_multi = false;
  replay_aof(bytes, 0, [&](const Words& words, std::uint64_t) {
    if (is_named(words, in_multi ? "multi" : "exec")) return;
    if (is_named(words, "multi") || is_named(words, "exec")) in_multi = !in_multi;
    const Command command(words.begin(), words.end());
    if (is_about_checkpoint(words)) {
      if (!in_multi) made.add_checkpoint(is_named(words, "set"));
    } else if (encode(command).find("azimuth_") == std::string::npos) {  // no forged checkpoints
      made.add(command);
    }
    if (in_multi) return;
    made.boundaries.push_back({made.file.size(), made.stream.size()});
    // The file and the stream each have entries that the other lacks.
    if (words.size() == 2) made.stream += encode({"PING"});
    if (words.size() == 3) made.stream += encode({"PUBLISH", "channel", "news"});
    if (words.size() % 3 == 0) made.file += "#TS:1700000000\r\n";
  });
  return made;
}

void check_fork(const AppendedWrites& made, std::uint64_t choice) {
  const std::string_view file = made.file;
  const auto fork = made.boundaries[choice % made.boundaries.size()];
  const std::string unshared =
      writes_among(file.substr(fork.in_file, made.boundaries.back().in_file - fork.in_file));
  const auto shared = shared_end_of(made.stream.substr(0, fork.in_stream), fork.in_stream);
  AGREE(shared.has_value());
  const ForkPoint point{made.last.replid, fork.in_stream};
  ForkRecords records("");
  records.add({point, shared.value_or(SharedEnd{})});
  AGREE(ForkRecords(records.text()).find(point) == shared);
  for (const std::size_t from : {std::size_t{0}, (choice >> 16U) % file.size()}) {
    const AofEnd end{made.last, file.substr(from), from != 0};
    const std::optional<AofTail> tail = find_aof_tail(end, fork.in_stream, shared);
    AGREE(tail ? tail->exact() && writes_among(tail->commands) == unshared : from != 0);
    // Without the stream, the tail may begin too early, but never too late.
    const std::optional<AofTail> guess = find_aof_tail(end, fork.in_stream, std::nullopt);
    AGREE(!guess || writes_among(guess->commands).ends_with(unshared));
    AGREE(!guess || unshared.ends_with(writes_among(guess->commands.substr(guess->doubtful))));
  }
}

}  // namespace
}  // namespace azimuth::merge

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer's name
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  azimuth::merge::check_any_appended(bytes, azimuth::fnv1a(bytes));
  azimuth::merge::check_any_records(bytes);
  const azimuth::merge::AppendedWrites made = azimuth::merge::appended_writes(bytes);
  for (std::size_t fork = 0; fork < made.boundaries.size(); fork += 1 + made.boundaries.size() / 4)
    azimuth::merge::check_fork(made, azimuth::fnv1a(bytes) + fork);
  return 0;
}
