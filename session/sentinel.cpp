#include "session/sentinel.h"

#include <algorithm>
#include <initializer_list>
#include <utility>

#include "session/reply_writer.h"
#include "session/words.h"

namespace azimuth {
namespace {

constexpr std::string_view kNotServingReply =
    "-IDONTKNOW azimuth: this node cannot reach a primary; ask another one\r\n";

class SentinelWriter {
 public:
  SentinelWriter(const SentinelView& view, int protocol) : view_(view), protocol_(protocol) {}

  std::string masters(std::string_view) const {
    std::string out;
    append_array(out, view_.names.size());
    for (const std::string& name : view_.names) out += describe_master(name);
    return out;
  }

  // Answers SENTINEL MASTER. If no node is serving, the reply is an error, which makes the client
  // try its next Sentinel. If the reply only flagged the master as s_down, node-redis would keep
  // asking this node.
  std::string master(std::string_view name) const {
    return view_.serving ? describe_master(name) : std::string(kNotServingReply);
  }

  std::string master_address(std::string_view name) const {
    if (!knows(name)) return protocol_ == 3 ? "_\r\n" : "*-1\r\n";
    // Answer with an error, because clients would take nil to mean that the master name is unknown.
    if (!view_.serving) return std::string(kNotServingReply);
    const Endpoint& address = view_.master.address;
    return "*2\r\n" + bulk_reply(address.host) + bulk_reply(std::to_string(address.port));
  }

  // SENTINEL SLAVES returns an empty list. Every node answers ROLE with "master", and Predis fails
  // if a listed replica does that. Libraries that use this subcommand then read from the master.
  std::string slaves(std::string_view) const { return "*0\r\n"; }

  // SENTINEL REPLICAS lists the master as its own replica. Node-redis and Lettuce may require at
  // least one replica, and they do not check what it answers to ROLE.
  std::string replicas(std::string_view) const {
    const Endpoint& address = view_.master.address;
    return "*1\r\n" + describe(to_string(address), view_.master,
                               {{"flags", view_.serving ? "slave" : "s_down,slave"},
                                {"role-reported", "slave"},
                                {"master-link-status", view_.serving ? "ok" : "err"},
                                {"master-host", address.host},
                                {"master-port", std::to_string(address.port)},
                                {"slave-priority", "100"}});
  }

  std::string sentinels(std::string_view) const {
    std::string out;
    append_array(out, view_.sentinels.size());
    for (const SentinelView::Node& node : view_.sentinels) {
      out += describe(node.id, node, {{"flags", "sentinel"}});
    }
    return out;
  }

  std::string check_quorum(std::string_view) const {
    if (!view_.serving) return "-NOQUORUM azimuth: this node cannot reach a primary\r\n";
    return "+OK " + std::to_string(view_.sentinels.size() + 1) + " usable Sentinels\r\n";
  }

  std::string own_id(std::string_view) const { return bulk_reply(view_.self.id); }

  bool knows(std::string_view name) const {
    return std::find(view_.names.begin(), view_.names.end(), name) != view_.names.end();
  }

 private:
  using Fields = std::initializer_list<std::pair<std::string_view, std::string_view>>;

  std::string describe_master(std::string_view name) const {
    return describe(name, view_.master,
                    {{"flags", view_.serving ? "master" : "s_down,o_down,master"},
                     {"role-reported", "master"},
                     {"config-epoch", "0"},
                     {"num-slaves", "1"},
                     {"num-other-sentinels", std::to_string(view_.sentinels.size())},
                     {"quorum", std::to_string((view_.sentinels.size() + 1) / 2 + 1)}});
  }

  // Returns the fields that describe `node`. The first fields are in the same order as in a real
  // Sentinel's reply, because some clients read them by position.
  std::string describe(std::string_view name, const SentinelView::Node& node, Fields more) const {
    const std::string port = std::to_string(node.address.port);
    const Fields common = {
        {"name", name}, {"ip", node.address.host}, {"port", port}, {"runid", node.id}};
    std::string out;
    append_map(out, protocol_, common.size() + more.size());
    for (const Fields& fields : {common, more}) {
      for (const auto& [key, value] : fields) append_bulks(out, {key, value});
    }
    return out;
  }

  const SentinelView& view_;
  int protocol_;
};

struct SentinelSubcommand {
  enum Argument { kNoName, kAnyName, kKnownName };

  std::string_view name;
  Argument argument;
  std::string (SentinelWriter::*reply)(std::string_view master_name) const;
};
// The subcommands with "primary" in their names are Valkey's aliases.
constexpr SentinelSubcommand kSentinelSubcommands[] = {
    {"get-master-addr-by-name", SentinelSubcommand::kAnyName, &SentinelWriter::master_address},
    {"get-primary-addr-by-name", SentinelSubcommand::kAnyName, &SentinelWriter::master_address},
    {"masters", SentinelSubcommand::kNoName, &SentinelWriter::masters},
    {"primaries", SentinelSubcommand::kNoName, &SentinelWriter::masters},
    {"master", SentinelSubcommand::kKnownName, &SentinelWriter::master},
    {"primary", SentinelSubcommand::kKnownName, &SentinelWriter::master},
    {"replicas", SentinelSubcommand::kKnownName, &SentinelWriter::replicas},
    {"slaves", SentinelSubcommand::kKnownName, &SentinelWriter::slaves},
    {"sentinels", SentinelSubcommand::kKnownName, &SentinelWriter::sentinels},
    {"ckquorum", SentinelSubcommand::kKnownName, &SentinelWriter::check_quorum},
    {"myid", SentinelSubcommand::kNoName, &SentinelWriter::own_id},
};

}  // namespace

std::string sentinel_reply(const SentinelView& view, std::span<const std::string_view> args,
                           int protocol, SentinelOpening& opening) {
  if (args.size() < 2) return error_line("wrong number of arguments for 'sentinel' command");
  if (view.master.address == Endpoint{}) {
    return error_line("azimuth: this node has no TCP address to name; set listen.advertise");
  }
  if (opening == SentinelOpening::kNone) {
    opening =
        same_word(args[1], "sentinels") ? SentinelOpening::kSentinels : SentinelOpening::kOther;
  }
  // A connection that began with SENTINELS is probably node-redis. If that library is given a
  // master that has just died, it keeps connecting there without asking again. So name this node as
  // the master, since it is the only one that is certainly alive.
  SentinelView told = view;
  if (opening == SentinelOpening::kSentinels && view.self_serving &&
      (same_word(args[1], "master") || same_word(args[1], "replicas"))) {
    told.master = view.self;
  }
  const SentinelWriter writer(told, protocol);
  for (const SentinelSubcommand& each : kSentinelSubcommands) {
    if (!same_word(args[1], each.name)) continue;
    if (args.size() != (each.argument == SentinelSubcommand::kNoName ? 2U : 3U)) {
      return error_line("wrong number of arguments for 'sentinel|" + std::string(each.name) +
                        "' command");
    }
    if (each.argument == SentinelSubcommand::kKnownName && !writer.knows(args[2])) {
      return error_line("No such master with that name");
    }
    return (writer.*each.reply)(args.back());
  }
  return error_line(
      "azimuth: SENTINEL has only GET-MASTER-ADDR-BY-NAME, MASTERS, MASTER, REPLICAS, SENTINELS, "
      "CKQUORUM and MYID here; AZIMUTH SWITCHOVER moves the primary");
}

std::string sentinel_info(const SentinelView& view) {
  std::string text = "# Server\r\nredis_version:" + std::string(kSentinelVersion) +
                     "\r\nredis_mode:sentinel\r\n\r\n# Sentinel\r\nsentinel_masters:" +
                     std::to_string(view.names.size()) + "\r\n";
  for (std::size_t i = 0; i < view.names.size(); ++i) {
    text += "master" + std::to_string(i) + ":name=" + view.names[i] +
            ",status=" + (view.serving ? "ok" : "odown") +
            ",address=" + to_string(view.master.address) +
            ",slaves=1,sentinels=" + std::to_string(view.sentinels.size() + 1) + "\r\n";
  }
  return text;
}

}  // namespace azimuth
