// The commands are grouped into families. Each function below registers one family's commands, with
// their options and actions.
#pragma once

#include <array>

#include "proxy/cli/command.h"

namespace azimuth::cli {

void add_program(Commands& commands);
void add_setup_commands(Commands& commands);    // init, join, token
void add_run_commands(Commands& commands);      // run, check, wrap, dev
void add_status_commands(Commands& commands);   // status, top, doctor
void add_cluster_commands(Commands& commands);  // switchover, elect, member, region, ...
void add_config_commands(Commands& commands);   // config
void add_data_commands(Commands& commands);     // backup, restore, conflicts, leave
void add_trim_command(Commands& commands);
void add_prepare_command(Commands& commands);
void add_allow_command(Commands& commands);
void add_keygen_command(Commands& commands);

// --help lists the commands in this order.
inline constexpr std::array kFamilies = {
    add_program,          add_setup_commands,  add_run_commands,   add_status_commands,
    add_cluster_commands, add_config_commands, add_data_commands,  add_trim_command,
    add_prepare_command,  add_allow_command,   add_keygen_command,
};

}  // namespace azimuth::cli
