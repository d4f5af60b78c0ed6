// The families of commands. Each is one file of this folder, which adds its commands with their
// options and actions.
#pragma once

#include <array>

#include "proxy/cli/command.h"

namespace azimuth::cli {

void add_program(Commands& commands);
void add_setup_commands(Commands& commands);  // init, join, token
void add_run_commands(Commands& commands);    // run, check
void add_wrap_command(Commands& commands);
void add_dev_command(Commands& commands);
void add_status_commands(Commands& commands);  // status, top
void add_doctor_command(Commands& commands);
void add_cluster_commands(
    Commands& commands);                     // switchover, elect, member, region, align, takeover
void add_data_commands(Commands& commands);  // backup, restore
void add_conflicts_command(Commands& commands);
void add_leave_command(Commands& commands);
void add_keygen_command(Commands& commands);

// In the order of --help.
inline constexpr std::array kFamilies = {
    add_program,       add_setup_commands,    add_run_commands,   add_wrap_command,
    add_dev_command,   add_status_commands,   add_doctor_command, add_cluster_commands,
    add_data_commands, add_conflicts_command, add_leave_command,  add_keygen_command,
};

}  // namespace azimuth::cli
