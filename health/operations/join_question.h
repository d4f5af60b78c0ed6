// The question by which `azimuth join` fetches a member's present setup, and the member's answer.
// Both travel over a TCP link (proxy/peer/questions.h). Releases up to 0.6.0 refuse the question.
//
// Invariants: the cluster key alone does not fetch the admin password (see answer_to()). An answer
// holds no command line, and no file's content but Redis's password.
// Fields that a later release appends are skipped. Pure.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "conf/result.h"
#include "conf/settings.h"
#include "conf/settings_table.h"

namespace azimuth::joining {

// Whether a new member takes the value of `row` as it is. It takes all but those that describe one
// machine: its identity, addresses, paths and programs, its Redis, and its part in the cluster. The
// paths of the listeners' certificates are taken, since a listener must not lose its TLS.
bool is_copied(const SettingRow& row);
// Returns the TOML lines that a new member copies from one table of `settings`. Values that
// `settings` have from the cluster are left out, and so are defaults and the keys in `except`.
std::string copied_lines(const Settings& settings, std::string_view table, std::size_t index = 0,
                         const std::vector<std::string_view>& except = {});

struct Question {
  std::vector<std::string> passwords;  // those that the asker knows; at most kPasswordsMax
  static constexpr std::size_t kPasswordsMax = 4;
};

struct Answer {
  ClusterValues values;  // the cluster's
  // True if the question lacked the right password. The fields below are then empty.
  bool withheld = false;
  std::string settings = {};                     // TOML for member_settings()
  std::string username = {}, password = {};      // azimuth's present login at Redis
  bool configured = false;                       // the operator has configured the member's Redis
  bool daily_backups = false;                    // azimuth-backup.timer is enabled
  std::vector<std::string> uncopied = {};        // keys that only the operator can carry over
  std::vector<std::string> awaits_restart = {};  // keys whose edit is not in force
};

// Returns a member's answer, without `daily_backups` and `awaits_restart`. `settings` are those in
// force, with the cluster's values. The asker must know Redis's password or, if there is none, the
// admin password. The latter is also needed if `password_is_recorded`: the record of health/config
// then holds Redis's password, and every node may fetch that record.
Answer answer_to(const Question& question, const Settings& settings, bool password_is_recorded);

// Parses Answer::settings. Only the copied values and the addresses of the result mean anything.
// Fails if the text has a key of a later release.
Result<Settings> member_settings(std::string_view text);

// Whether these bytes are meant for decode_question(), and not for another part of the node.
bool is_question(std::string_view bytes);
std::string encode(const Question& question);
std::string encode(const Answer& answer);
std::optional<Question> decode_question(std::string_view bytes);
std::optional<Answer> decode_answer(std::string_view bytes);

}  // namespace azimuth::joining
