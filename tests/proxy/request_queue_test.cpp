// The queue of a connection's requests, beside one that keeps every request whole.
#include "proxy/redis/request_queue.h"

#include <deque>
#include <random>
#include <string>

#include "tests/catch.h"

namespace azimuth::request_queue_test {
namespace {

using Left = RequestQueue::Left;

Entry numbered(uint16_t number) {
  Entry entry;
  entry.command = number;
  return entry;
}

// What RequestQueue does, with nothing saved.
struct Model {
  struct Request {
    uint16_t number;
    bool kept;
    std::string bytes;
  };
  std::deque<Request> requests;
  uint64_t begin = 0, sent = 0, end = 0;

  std::string unsent() const {
    std::string all;
    for (const Request& each : requests) all += each.bytes;
    return all.substr(sent - std::min(sent, begin));
  }
};

struct Both {
  CopyBudget budget;
  RequestQueue queue{budget};
  Model model;
  std::mt19937 random;
  uint16_t next = 0;

  explicit Both(unsigned seed) : random(seed) {}
  size_t below(size_t most) { return random() % most; }
  std::string bytes() {
    const size_t size = below(below(2) == 0 ? 2 * RequestCopies::kSmallBytesMax : 40);
    return std::string(size, static_cast<char>('a' + below(26)));
  }

  void push() {
    const std::string request = bytes();
    const bool keep = !request.empty() && below(2) == 0;
    queue.push(numbered(next), {}, request, keep);
    model.requests.push_back({next++, keep, request});
    model.end += request.size();
  }
  void grow() {
    if (queue.empty()) return;
    const std::string more = bytes();
    queue.add_to_last({}, more);
    model.requests.back().bytes += more;
    model.requests.back().kept = false;
    model.end += more.size();
  }
  void push_run() {
    std::string all;
    for (size_t i = 0, most = 1 + below(5); i < most; ++i) {
      const std::string request = "x" + bytes();
      const bool keep = below(2) == 0;
      Entry entry = numbered(next);
      entry.size = request.size();
      queue.push_of_run(entry, keep);
      model.requests.push_back({next++, keep, request});
      all += request;
    }
    queue.end_run({}, all);
    model.end += all.size();
  }
  void send() {
    const size_t size = below(queue.unsent_bytes() + 1);
    queue.took(size);
    model.sent += size;
  }
  void answer() {
    if (queue.empty() || queue.begin() + queue.front().size > queue.sent()) return;
    const Model::Request& front = model.requests.front();
    CHECK(queue.front().command == front.number);
    CHECK(queue.copy_of_front() == (front.kept ? front.bytes : ""));
    queue.pop();
    model.begin += front.bytes.size();
    model.requests.pop_front();
  }
  void insert() {
    if (queue.empty()) return;
    const size_t index = below(queue.size());
    if (queue.place_of(index) < queue.taken()) return;
    const std::string request = "WAIT";
    queue.insert(index, numbered(next), request);
    model.requests.insert(model.requests.begin() + static_cast<ptrdiff_t>(index),
                          {next++, false, request});
    model.end += request.size();
  }
  // Every third that has not left becomes another one, or nothing.
  void rebuild() {
    uint64_t place = model.begin;
    std::deque<Model::Request> changed;
    for (Model::Request each : model.requests) {
      const uint64_t size = each.bytes.size();
      if (place >= model.sent && each.number % 3 == 0) {
        each.bytes = each.number % 2 == 0 ? "DISCARD" : "";
        each.kept = !each.bytes.empty();
        model.end = model.end - size + each.bytes.size();
      }
      place += size;
      changed.push_back(each);
    }
    queue.rebuild([](Entry& entry, bool unsent, std::string& bytes) {
      if (!unsent || entry.command % 3 != 0) return false;
      bytes = entry.command % 2 == 0 ? "DISCARD" : "";
      return true;
    });
    model.requests = changed;
  }
  void take_all() {
    const auto all = queue.take_all();
    REQUIRE(all.size() == model.requests.size());
    uint64_t end = model.begin;
    for (size_t i = 0; i < all.size(); ++i) {
      const Model::Request& wanted = model.requests[i];
      const uint64_t begin = end;
      end += wanted.bytes.size();
      CHECK(all[i].entry.command == wanted.number);
      const Left left = begin >= model.sent ? Left::kNothing
                        : end <= model.sent ? Left::kWhole
                                            : Left::kPart;
      CHECK(all[i].left == left);
      CHECK(all[i].complete == (wanted.kept || left == Left::kNothing));
      if (all[i].complete) CHECK(all[i].bytes == wanted.bytes);
    }
    CHECK(queue.empty());
    CHECK(budget.used() == 0);
    CHECK(budget.slack() == 0);
    model = Model();
  }
  bool same() {
    bool all = queue.size() == model.requests.size() && queue.begin() == model.begin &&
               queue.sent() == model.sent && queue.end() == model.end &&
               queue.unsent_bytes() == model.unsent().size();
    size_t index = 0;
    queue.for_each([&](const Entry& entry, std::string_view copy) {
      const Model::Request& wanted = model.requests[index++];
      all = all && entry.command == wanted.number && copy == (wanted.kept ? wanted.bytes : "");
    });
    std::string unsent;
    iovec pieces[kIovecsMax];
    for (int i = 0, count = queue.fill(pieces, kIovecsMax); i < count; ++i) {
      unsent.append(static_cast<const char*>(pieces[i].iov_base), pieces[i].iov_len);
    }
    return all && model.unsent().starts_with(unsent);
  }
};

}  // namespace

TEST_CASE("a queue of requests is the same as one that keeps each of them whole") {
  for (unsigned seed = 0; seed < 100; ++seed) {
    INFO("seed " << seed);
    Both both(seed);
    for (int step = 0; step < 200; ++step) {
      switch (both.below(20)) {
        case 0:
          both.take_all();
          break;
        case 1:
          both.rebuild();
          break;
        case 2:
          both.insert();
          break;
        case 3:
          both.grow();
          break;
        case 4:
        case 5:
        case 6:
          both.push_run();
          break;
        case 7:
        case 8:
        case 9:
        case 10:
          both.send();
          break;
        case 11:
        case 12:
        case 13:
        case 14:
        case 15:
          both.answer();
          break;
        default:
          both.push();
          break;
      }
      REQUIRE(both.same());
    }
  }
}

TEST_CASE("a far node may say that Redis has seen less than its stream has taken") {
  CopyBudget budget;
  RequestQueue queue(budget);
  queue.push(numbered(1), {}, "first", false);
  queue.push(numbered(2), {}, "second", true);
  queue.took(11);
  queue.sent_only_to(5);
  const auto all = queue.take_all();
  CHECK(all[0].left == Left::kWhole);
  CHECK(all[1].left == Left::kNothing);
  CHECK(all[1].complete);
  CHECK(all[1].bytes == "second");
}

TEST_CASE("what comes of a large request after its early answer has no entry") {
  CopyBudget budget;
  RequestQueue queue(budget);
  queue.push(numbered(1), {}, "begin", false);
  queue.took(5);
  queue.add_to_last({}, "more", 3);
  CHECK(queue.front().size == 12);
  CHECK(queue.sent() == 8);
  queue.pop();
  queue.add_to_last({}, "rest");
  CHECK(queue.begin() == queue.end());
  CHECK(queue.unsent_bytes() == 8);
  queue.push(numbered(2), {}, "next", false);
  CHECK(queue.place_of(0) == 16);
}

}  // namespace azimuth::request_queue_test
