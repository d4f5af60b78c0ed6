// Chooses node.data_dir for `azimuth wrap`, so that the command also works for a user who may not
// write to the default data_dir. The folder holds Redis's socket, and the users and settings that
// Redis has saved.
//
// Invariants: if this user has wrapped the same redis-server before, the same folder is chosen
// again. When a server gets a new folder, the log names the existing folders that the server may
// have used earlier. A folder that another user owns never replaces the default, since its owner
// could plant a redis.conf that loads a module. The function blocks on disk I/O.
#pragma once

#include "conf/result.h"
#include "health/config/redis_conf.h"
#include "proxy/cli/settings_options.h"

namespace azimuth::cli {

// Chooses and creates a data_dir for the redis-server whose configuration is `conf`, and adds that
// setting to `arguments`. `arguments` must already hold the listeners. Does nothing if the default
// data_dir is chosen, or if `arguments` name a data_dir or a cluster. Fails if no folder can be
// created, or if the server's folder belongs to another user.
Outcome choose_wrap_folder(const RedisConf& conf, SettingsArguments& arguments);

}  // namespace azimuth::cli
