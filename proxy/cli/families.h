// The families of commands. Each is one file of this folder, which adds its commands with their
// options and actions.
#pragma once

#include <array>

#include "proxy/cli/command.h"

namespace azimuth::cli {

void add_program(Commands& commands);

void add_setup_commands(Commands& commands);

void add_run_commands(Commands& commands);

void add_wrap_command(Commands& commands);

void add_dev_command(Commands& commands);

void add_status_commands(Commands& commands);

void add_doctor_command(Commands& commands);

void add_cluster_commands(Commands& commands);

void add_region_commands(Commands& commands);

void add_data_commands(Commands& commands);

void add_leave_command(Commands& commands);

void add_keygen_command(Commands& commands);

// In the order of --help.
inline constexpr std::array kFamilies = {
    add_program,

    add_setup_commands,  // init, join, token

    add_run_commands,  // run, check
    add_wrap_command,     add_dev_command,
    add_status_commands,  // status, top
    add_doctor_command,

    add_cluster_commands,  // switchover, elect, member, align
    add_region_commands,

    add_data_commands,  // backup, restore, losers
    add_leave_command,    add_keygen_command,
};

}  // namespace azimuth::cli
