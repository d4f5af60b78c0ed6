// What one connection of a plain Redis does with the commands of transactions (multi.c in Redis's
// source). Another client changes each key as soon as it is watched, so a watch shows as a nil.
#pragma once

#include <cstdint>
#include <utility>

#include "router/command_table.h"

namespace azimuth::transactions {

enum class Answer : uint8_t { kOk, kQueued, kRan, kNil, kAborted, kError };
constexpr bool is_error(Answer answer) { return answer >= Answer::kAborted; }

// A set of SETs, with one bit for each place in the conversation.
using Writes = uint32_t;

struct PlainRedis {
  struct Connection {
    bool open = false;
    bool spoilt = false;  // Redis has refused one of the open transaction's commands
    bool watching = false;
    Writes queued = 0;
  } connection;
  Writes ran = 0;
  Writes ran_twice = 0;

  // `refused` stands for any refusal before the command is looked at: the ACL, -BUSY or -OOM.
  Answer run(CommandId command, unsigned place, bool refused) {
    using enum CommandId;
    if (command == kExec) return execute(refused);
    if (refused) {
      connection.spoilt = connection.open;
      return Answer::kError;
    }
    const Writes write = command == kSet ? Writes{1} << place : 0;
    if (connection.open && command != kDiscard) {
      connection.queued |= write;
      return command == kMulti || command == kWatch ? Answer::kError : Answer::kQueued;
    }
    if (command == kDiscard && !connection.open) return Answer::kError;
    if (command == kDiscard || command == kUnwatch) connection = {};
    if (command == kMulti) connection.open = true;
    if (command == kWatch) connection.watching = true;
    apply(write);
    return Answer::kOk;
  }

 private:
  Answer execute(bool refused) {
    if (!connection.open && !refused) return Answer::kError;
    const Connection ended = std::exchange(connection, {});
    if (refused || ended.spoilt) return Answer::kAborted;
    if (ended.watching) return Answer::kNil;
    apply(ended.queued);
    return Answer::kRan;
  }
  void apply(Writes writes) {
    ran_twice |= ran & writes;
    ran |= writes;
  }
};

}  // namespace azimuth::transactions
