#include "proxy/data/clients/sampler.h"

#include <algorithm>
#include <string>
#include <utility>

#include "proxy/base/clock.h"
#include "proxy/data/worker.h"
#include "router/slots.h"
#include "session/monitor_line.h"

namespace azimuth {
namespace {

constexpr size_t kKeysSampledMax = 8;
// A long key or name is shortened to its first kTextHeadBytes and its last kTextTailBytes. The end
// is kept because keys with a common prefix differ there.
constexpr size_t kTextHeadBytes = 56, kTextTailBytes = 32;

std::string sampled_text(std::string_view bytes) {
  constexpr size_t kBytesMax = kTextHeadBytes + 3 + kTextTailBytes;
  std::string text;
  append_escaped(text, bytes.substr(0, kBytesMax));
  if (bytes.size() > kBytesMax) {
    append_escaped(text, bytes.substr(std::max(kBytesMax, bytes.size() - kTextTailBytes)));
  }
  if (text.size() > kBytesMax) {
    text.replace(kTextHeadBytes, text.size() - kTextHeadBytes - kTextTailBytes, "...");
  }
  return text;
}

}  // namespace

void Sampler::take_request(const Client& client, const RequestFrame& frame, const char* begin) {
  const uint64_t weight = requests_.take(worker_.random());
  if (client.identity == nullptr || frame.stored == 0) return;
  std::vector<std::string_view> args(frame.args.begin(), frame.args.begin() + frame.stored), keys;
  const CommandRow* const row = resolve(args, worker_.extra_commands());
  LoadSample& sample = add_sample(client, row, weight);
  // The arguments of an unknown command or an unauthenticated client must not be shown as keys.
  if (row == nullptr || !client.session.authenticated) return;
  const bool whole = begin != nullptr && (frame.argc == frame.stored || frame.size <= 64 * kKiB);
  if (whole) {
    if (frame.argc != frame.stored) collect_args(frame, begin, args);
    find_keys(*row, args, keys);
  } else if (row->first_key > 0 && static_cast<size_t>(row->first_key) < args.size()) {
    keys.push_back(args[static_cast<size_t>(row->first_key)]);
  }
  add_keys(sample, keys);
}

void Sampler::on_large_reply(ClientRef ref, const CommandRow* row, std::string_view request,
                             size_t bytes) {
  if (!reply_bytes_.draws(static_cast<int64_t>(bytes))) return;
  const uint64_t weight = reply_bytes_.take(worker_.random());
  const Client* const client = worker_.client(ref);
  if (client == nullptr || client->identity == nullptr) return;
  LoadSample& sample = add_sample(*client, row, weight);
  sample.reply_bytes = bytes;
  if (row == nullptr || request.empty()) return;
  std::vector<std::string_view> args = args_of(request), keys;
  if (!args.empty()) find_keys(*row, args, keys);
  keys.resize(std::min<size_t>(keys.size(), 1));
  add_keys(sample, keys);
}

LoadSample& Sampler::add_sample(const Client& client, const CommandRow* row, uint64_t weight) {
  LoadSample& sample = fresh_.emplace_back();
  sample.weight = weight;
  sample.address = sampled_text(client.wire.peer_text());
  sample.name = sampled_text(client.session.name());
  sample.user = sampled_text(client.identity->user);
  // An unknown command's name is not recorded, because it may be a password that was typed in the
  // wrong place, or a secret alias.
  sample.command = row != nullptr ? sampled_text(row->name) : "(unknown)";
  sample.db = client.session.db;
  // A client that connected before Redis had a password also counts as logged in.
  sample.logged_in =
      client.identity->logged_in || client.nameless || !worker_.backend().login().seemed_open();
  return sample;
}

// Records at most kKeysSampledMax consecutive keys, from a random start if there are more.
void Sampler::add_keys(LoadSample& sample, std::span<const std::string_view> keys) {
  sample.key_count = static_cast<uint32_t>(keys.size());
  const size_t first = keys.size() > kKeysSampledMax ? worker_.random() % keys.size() : 0;
  for (size_t i = 0; i < std::min(keys.size(), kKeysSampledMax); ++i) {
    sample.keys.push_back(sampled_text(keys[(first + i) % keys.size()]));
  }
}

void Sampler::on_tick() {
  const uint64_t second = worker_.now_ms() / 1000;
  if (std::exchange(second_, second) != second) {
    requests_.on_second(worker_.random());
    reply_bytes_.on_second(worker_.random());
  } else if (fresh_.empty()) {
    return;
  }
  const Instant now = clock_now();
  for (LoadSample& each : fresh_) each.at = now;
  worker_.process().load_samples.add(now, fresh_);
}

}  // namespace azimuth
