#include "session/replica_list.h"

#include <algorithm>
#include <charconv>
#include <vector>

#include "conf/letters.h"
#include "session/reply_framer.h"
#include "session/reply_writer.h"

namespace azimuth {
namespace {

// slave0:ip=127.0.0.1,port=0,state=online,offset=14,lag=0
bool is_replica(std::string_view line) {
  return line.starts_with("slave") && line.size() > 5 && is_digit(line[5]);
}

// Counts `counted.most` down; it is negative once that has left one out.
bool takes_replica(CountedReplicas& counted, bool at_offset_0) {
  return !(counted.filtered && at_offset_0) && --counted.most >= 0;
}

// "name:12" is so many less, and no more than `most`.
void append_less(std::string& out, std::string_view line, unsigned less, unsigned most) {
  const std::size_t from = line.find(':') + 1;
  unsigned count = 0;
  std::from_chars(line.data() + from, line.data() + line.size(), count);
  count = std::min(count - std::min(count, less), most);
  out.append(line.substr(0, from)).append(std::to_string(count)).append("\r\n");
}

}  // namespace

std::string info_of_counted(std::string_view text, CountedReplicas counted) {
  std::vector<std::string_view> lines;
  unsigned taps = 0, shown = 0;
  for (std::string_view rest = text; !rest.empty();) {
    const std::size_t end = rest.find('\n');
    const std::string_view line = rest.substr(0, end == rest.npos ? end : end + 1);
    rest.remove_prefix(line.size());
    const bool replica = is_replica(line), tap = replica && line.find(",port=0,") != line.npos;
    taps += tap;
    if (tap || (replica && !takes_replica(counted, line.find(",offset=0,") != line.npos))) continue;
    shown += replica;
    lines.push_back(line);
  }
  if (taps == 0 && !counted.filtered && counted.most >= 0) return std::string(text);
  std::string out;
  unsigned replicas = 0;
  for (const std::string_view line : lines) {
    if (line.starts_with("connected_slaves:") || line.starts_with("min_slaves_good_slaves:")) {
      append_less(out, line, taps, shown);
    } else if (!is_replica(line)) {
      out += line;
    } else {
      out.append("slave").append(std::to_string(replicas++)).append(line.substr(line.find(':')));
    }
  }
  return out;
}

std::string role_of_counted(const std::string& reply, CountedReplicas counted) {
  ReplyReader reader(reply);
  ReplyElement element;
  if (!reader.next(element) || element.type != '*' || element.children != 3) return reply;
  if (!reader.next(element) || element.text != "master" || !reader.next(element)) return reply;
  const std::size_t head = reply.size() - reader.rest().size();
  if (!reader.next(element) || element.type != '*') return reply;
  std::string replicas;
  std::size_t count = 0;
  for (std::uint64_t i = element.children; i != 0; --i) {
    const std::string_view from = reader.rest();
    ReplyElement port, offset;
    if (!reader.next(element) || element.children != 3) return reply;
    if (!reader.skip() || !reader.read(port, offset)) return reply;
    if (port.text == "0" || !takes_replica(counted, offset.text == "0")) continue;
    replicas += from.substr(0, from.size() - reader.rest().size());
    ++count;
  }
  return reply.substr(0, head) + "*" + std::to_string(count) + "\r\n" + replicas;
}

}  // namespace azimuth
