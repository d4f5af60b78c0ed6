// Formats a command as MONITOR does, and escapes bytes as printable text. Redis source:
// replication.c replicationFeedMonitors, sds.c sdscatrepr. Pure.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace azimuth {

// Appends `bytes` as printable ASCII, with the escapes of redis-cli: \n, \", \\, \xff and so on.
void append_escaped(std::string& out, std::string_view bytes);

// Appends one complete MONITOR line as a RESP status reply, for example: +1700000000.123456 [0
// 10.0.0.7:50000] "GET" "key"
void append_monitor_line(std::string& out, std::int64_t unix_us, int db, std::string_view address,
                         std::span<const std::string_view> args);

}  // namespace azimuth
