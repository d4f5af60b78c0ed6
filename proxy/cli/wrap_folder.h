// Chooses node.data_dir for `azimuth wrap`, so that a user who may not write to the default can
// start it. The folder holds Redis's socket, and the users and settings that Redis has saved.
//
// Invariants: a folder that this user's server has used before is used again. When a server gets a
// new folder, the log names those that may have been its own. No folder of another user is chosen
// instead of the default, since its redis.conf could load a module. Blocks on the disk.
#pragma once

#include "conf/result.h"
#include "health/config/redis_conf.h"
#include "proxy/cli/settings_options.h"

namespace azimuth::cli {

// Makes the folder for the server with the directives `conf`, and adds it to `arguments`, which
// must already hold the listeners. Does nothing if the default serves, or if `arguments` name a
// data_dir or a cluster. Fails if no folder can be made, or if the server's folder belongs to
// another user.
Outcome choose_wrap_folder(const RedisConf& conf, SettingsArguments& arguments);

}  // namespace azimuth::cli
