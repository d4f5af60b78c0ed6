#include "router/emulated_mode.h"

#include "router/slots.h"
#include "session/reply_writer.h"

namespace azimuth {
namespace {

constexpr std::string_view kEmulatedClusterInfo =
    "cluster_state:ok\r\ncluster_slots_assigned:16384\r\ncluster_slots_ok:16384\r\n"
    "cluster_slots_pfail:0\r\ncluster_slots_fail:0\r\ncluster_known_nodes:1\r\ncluster_size:1\r\n"
    "cluster_current_epoch:1\r\ncluster_my_epoch:1\r\n";

// Replaces the wording `single` in `text` with `cluster`, or the reverse, to match `mode`.
void swap_mode(std::string& text, EmulatedMode mode, std::string_view single,
               std::string_view cluster) {
  if (mode == EmulatedMode::kNone) return;
  const std::string_view from = mode == EmulatedMode::kSingle ? cluster : single;
  const std::size_t at = text.find(from);
  if (at == std::string::npos) return;
  text.replace(at, from.size(), mode == EmulatedMode::kSingle ? single : cluster);
}

void append_emulated_slots(std::string& out, const EmulatedNode& node, int protocol) {
  append_array(out, 1);
  append_array(out, 3);
  append_integer(out, 0);
  append_integer(out, kSlotCount - 1);
  append_array(out, 4);
  append_bulk(out, node.address.host);
  append_integer(out, node.address.port);
  append_bulk(out, node.id);
  append_map(out, protocol, 0);
}

void append_emulated_shards(std::string& out, const EmulatedNode& node, int protocol) {
  append_array(out, 1);
  append_map(out, protocol, 2);
  append_bulk(out, "slots");
  append_array(out, 2);
  append_integer(out, 0);
  append_integer(out, kSlotCount - 1);
  append_bulk(out, "nodes");
  append_array(out, 1);
  append_map(out, protocol, 7);
  append_bulks(out, {"id", node.id, node.tls ? "tls-port" : "port"});
  append_integer(out, node.address.port);
  append_bulks(out, {"ip", node.address.host, "endpoint", node.address.host, "role", "master"});
  append_bulk(out, "replication-offset");
  append_integer(out, 0);
  append_bulks(out, {"health", "online"});
}

}  // namespace

EmulatedMode emulated_mode_of(const Settings& settings, std::size_t listener) {
  if (settings.listen[listener].cluster_mode) return EmulatedMode::kCluster;
  return settings.shards ? EmulatedMode::kSingle : EmulatedMode::kNone;
}

std::string emulated_info(std::string text, EmulatedMode mode) {
  swap_mode(text, mode, "\nredis_mode:standalone", "\nredis_mode:cluster");
  swap_mode(text, mode, "\nserver_mode:standalone", "\nserver_mode:cluster");
  swap_mode(text, mode, "\ncluster_enabled:0", "\ncluster_enabled:1");
  return text;
}

std::string emulated_hello(std::string reply, EmulatedMode mode) {
  swap_mode(reply, mode, "\nmode\r\n$10\r\nstandalone", "\nmode\r\n$7\r\ncluster");
  return reply;
}

std::string emulated_cluster_reply(const CommandRow& row, std::span<const std::string_view> args,
                                   const EmulatedNode& node, int protocol) {
  using enum CommandId;
  if (is_any(row, kAsking, kReadonly, kReadwrite)) return std::string(kOkReply);
  if (is_any(row, kClusterMyid, kClusterMyshardid)) return bulk_reply(node.id);
  std::string out;
  if (is(row, kClusterSlots)) {
    append_emulated_slots(out, node, protocol);
  } else if (is(row, kClusterShards)) {
    append_emulated_shards(out, node, protocol);
  } else if (is(row, kClusterNodes)) {
    append_verbatim(out, protocol, "txt",
                    node.id + " " + node.address.host + ":" + std::to_string(node.address.port) +
                        "@0 myself,master - 0 0 1 connected 0-16383\n");
  } else if (is(row, kClusterInfo)) {
    append_verbatim(out, protocol, "txt", kEmulatedClusterInfo);
  } else if (is(row, kClusterKeyslot)) {
    append_integer(out, slot_of(args[2]));
  } else {
    append_error(out,
                 "ERR azimuth: this listener answers only CLUSTER SLOTS, SHARDS, NODES, INFO, "
                 "MYID, MYSHARDID and KEYSLOT");
  }
  return out;
}

}  // namespace azimuth
