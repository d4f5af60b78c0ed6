// Tests the ranking of the busiest clients and keys: sampling, and sending rankings between nodes.
// Also tests the log of replica reads for MONITOR.
#include "proxy/live/ranking.h"

#include <algorithm>
#include <array>
#include <random>
#include <string>
#include <vector>

#include "proxy/base/read_log.h"
#include "proxy/control/admin/admin_login.h"
#include "proxy/data/backend.h"
#include "proxy/group/status/report.h"
#include "proxy/live/documents.h"
#include "proxy/live/messages.h"
#include "proxy/live/screen.h"
#include "tests/catch.h"

namespace azimuth::live::ranking_test {
namespace {

LoadSample sample_of(const std::string& key, uint64_t weight, bool logged_in = false) {
  return {{}, weight, 0, "127.0.0.1:5000", "", "app", "get", {key}, 1, 0, logged_in};
}

const std::vector<Rank>& list_of(const Rankings& rankings, Ranked list) {
  return rankings[static_cast<size_t>(list)];
}

TEST_CASE("samples stay few at any load, and estimate the shares of a load that repeats itself") {
  const uint64_t per_second = GENERATE(uint64_t{10}, uint64_t{5000}, uint64_t{400'000});
  std::mt19937_64 random(1);
  SamplePace pace(32);
  std::array<double, 2> weights{};
  size_t samples = 0;
  for (int second = 0; second < 20; ++second) {
    for (uint64_t i = 0; i < per_second; ++i) {
      if (!pace.draws(1)) continue;
      weights[i % 2] += static_cast<double>(pace.take(random()));
      ++samples;
    }
    pace.on_second(random());
  }
  CHECK(samples < 20 * 40 + 400);
  for (const double each : weights) {
    CHECK(each == Approx(10.0 * static_cast<double>(per_second)).epsilon(0.2));
  }
  // After a second without requests, the very next request is sampled.
  pace.on_second(random());
  CHECK(pace.draws(1));
}

TEST_CASE("old samples are dropped, those of large replies later") {
  LoadSamples board;
  std::vector<LoadSample> fresh = {sample_of("a", 1), sample_of("b", 1)};
  fresh[1].reply_bytes = 100'000;
  board.add({}, fresh);
  board.add(Instant{} + kRequestsRankedFor, fresh);
  CHECK(board.copy().size() == 1);
  board.add(Instant{} + kRepliesRankedFor, fresh);
  CHECK(board.copy().empty());
}

TEST_CASE("keys add up over nodes, and addresses do not") {
  std::vector at_a(4, sample_of("k", 25));
  at_a.push_back(sample_of("drawn once", 1000));
  const Rankings a = rank_samples(at_a, "a1");
  const Rankings b = rank_samples(std::vector(4, sample_of("k", 50, true)), "b1");
  const Rankings all = join_rankings(std::array{&b, &a});
  const Rank& hottest = list_of(all, Ranked::kKeys).at(0);
  CHECK(hottest.name == "k");
  CHECK(hottest.node == "b1");
  CHECK(hottest.rate == 30);
  CHECK_FALSE(hottest.guarded);
  CHECK(list_of(b, Ranked::kKeys).at(0).guarded);
  CHECK(list_of(all, Ranked::kClients).size() == 2);
  CHECK(list_of(all, Ranked::kUsers).size() == 1);
}

TEST_CASE("the longest rankings fit a datagram and 80 columns, with the first row of each list") {
  const std::string text(91, 'x');
  Picture picture;
  for (std::vector<Rank>& list : picture.rankings) {
    list.assign(kRanksMax, {"begin" + text + "end", text.substr(30), "a1", 1234, 0, true});
  }
  const std::string bytes = encode_rankings({7, {}, {}}, picture.rankings);
  CHECK(bytes.size() <= kMessageBytesMax);
  const Rankings got = decode_rankings(bytes, "b1", 7).value();
  for (const std::vector<Rank>& list : got) CHECK(list.at(0).guarded);
  CHECK_FALSE(decode_rankings(bytes, "b1", 8));
  CHECK_FALSE(decode_rankings(bytes.substr(0, bytes.size() - 1), "b1", 7));

  NodeReport node;
  node.cluster = ClusterReport{};
  const Snapshot snapshot = {now_json({}, node, picture, {}, {true, false}), history_json({}, 0),
                             "[]"};
  const std::vector<std::string> lines = draw(snapshot, {80, 50}).value();
  const auto whole_row = [](const std::string& line) {
    return line.starts_with("begin") && line.size() == 80 && line.ends_with("end 1.2k");
  };
  CHECK(std::count_if(lines.begin(), lines.end(), whole_row) >= 5);
}

TEST_CASE("a refusal is a warning for ten seconds") {
  Collector collector(1, {});
  NodeReport node;
  node.id = "n1";
  node.ready = true;
  node.redis = RedisFacts{};
  Reading reading;
  reading.refusals[static_cast<size_t>(RefusalCause::kPermission)] = 2;
  for (size_t second = 0; second <= kRefusalSeconds; ++second) {
    reading.at = reading.at + seconds(1);
    collector.record(node, reading);
    const Picture picture = picture_of(reading.at, node, {}, collector);
    CHECK((picture.tone == Tone::kWarning) == (second < kRefusalSeconds));
    if (second == 0)
      CHECK(picture.notes.at(0) == "clients are refused at n1: 2 denied commands in 10 s");
  }
}

TEST_CASE("a request is local only from this machine and for this machine") {
  CHECK(is_local_request("127.0.0.1:5000", "localhost:9380"));
  CHECK(is_local_request("[::1]:5000", "[::1]:9380"));
  CHECK(is_local_request("/run/admin.sock:0", "localhost"));
  CHECK_FALSE(is_local_request("10.0.0.7:5000", "localhost:9380"));
  CHECK_FALSE(is_local_request("?:0", "localhost"));
  for (const char* host : {"", "example.com", "127.0.0.1.example.com", "localhost.example.com"}) {
    CHECK_FALSE(is_local_request("127.0.0.1:5000", host));
  }
}

TEST_CASE("the log of reads is bounded, keeps whole lines, and tells a slow reader") {
  ReadLog log;
  CHECK_FALSE(log.wanted(1));
  const uint64_t cursor = log.read(0, 1).cursor;
  CHECK(log.wanted(2));
  const std::string line = "+" + std::string(997, 'x') + "\r\n";
  log.append(line);
  const ReadLog::Excerpt prompt = log.read(cursor, 2);
  CHECK((prompt.lines == line && !prompt.gap));
  for (size_t i = 0; i < 3 * ReadLog::kBytesMax / line.size(); ++i) log.append(line);
  const ReadLog::Excerpt late = log.read(prompt.cursor, 3);
  CHECK(late.gap);
  CHECK(late.lines.size() <= ReadLog::kBytesMax);
  CHECK(late.lines.size() % line.size() == 0);
  log.free_if_unwanted(3 + ReadLog::kWantedForMs);
  CHECK(log.read(cursor, 9000).lines.empty());
}

TEST_CASE("a pause lasts from the first stall until another epoch's primary") {
  WritePause pause;
  pause.begin(0);
  // The wait for the cluster's first primary does not count as a pause.
  CHECK_FALSE(pause.end(500, 1));
  pause.begin(1000);
  CHECK_FALSE(pause.end(1100, 1));
  pause.begin(2000);
  pause.begin(2900);
  CHECK(pause.end(3000, 2) == uint64_t{1000});
  CHECK_FALSE(pause.end(9000, 2));
}

TEST_CASE("usage counts the keys of all databases") {
  const auto usage = read_usage(
      "used_memory:900\r\nmaxmemory:1000\r\nevicted_keys:4\r\ndb0:keys=5,expires=1\r\n"
      "db9:keys=7,expires=0\r\n");
  REQUIRE(usage);
  CHECK(usage->keys == 12);
  CHECK(usage->memory_bytes_max == 1000);
  CHECK(usage->evicted_keys == 4);
  CHECK_FALSE(read_usage("-NOPERM no"));
}

}  // namespace
}  // namespace azimuth::live::ranking_test
