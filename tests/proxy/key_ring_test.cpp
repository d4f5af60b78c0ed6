// Tests a rotation of the cluster key: which key a node uses for each peer, and when it stops
// accepting the old key.
#include "proxy/peer/key_ring.h"

#include <memory>
#include <string>
#include <vector>

#include "proxy/peer/sealed_datagram.h"
#include "proxy/peer/tls.h"
#include "tests/catch.h"

namespace azimuth::key_ring_test {

namespace {

ClusterKeys key(char digit) { return parse_cluster_keys(std::string(64, digit))->front(); }

struct Ring {
  const ClusterKeys old_key = key('1'), new_key = key('2');
  Instant now{1000};
  KeyRing ring{{old_key}, {}, now};
  std::vector<KeyRing::Node> nodes{{"b", "b:1", 7, true, true}, {"c", "c:1", 8, true, true}};

  Ring() {
    for (const KeyRing::Node& node : nodes) ring.on_heard(now, node.address, old_key.id);
    ring.set_file(now, {new_key});
  }
  void gets_new(const KeyRing::Node& node) {
    ring.on_notice(now, node.address, {false, node.boot, {new_key.id}});
  }
  bool retires_within(int count_s, Duration limit = {}) {
    for (int i = 0; i < count_s; ++i) {
      now = now + seconds(1);
      if (!ring.on_tick(now, nodes, false, limit).empty()) return true;
    }
    return false;
  }
};

// Runs the handshake byte by byte, so that the first message arrives in pieces.
bool shake(SecureChannel& opener, SecureChannel& acceptor) {
  const auto pass = [](SecureChannel& from, SecureChannel& to) {
    const std::string wire(from.wire());
    from.sent(wire.size());
    for (const char& byte : wire) {
      char out = 0;
      to.receive({&byte, 1});
      to.read(&out, 1);
    }
  };
  for (int round = 0; round < 3; ++round) {
    pass(opener, acceptor);
    pass(acceptor, opener);
  }
  return opener.state() == SecureChannel::State::kOpen &&
         acceptor.state() == SecureChannel::State::kOpen;
}

}  // namespace

TEST_CASE("each node is spoken to by the best key that it has, and all sign by the common one") {
  Ring stage;
  stage.gets_new(stage.nodes[0]);
  CHECK_FALSE(stage.retires_within(100));
  CHECK(stage.ring.key_for("b:1") == stage.new_key.id);
  CHECK(stage.ring.key_for("c:1") == stage.old_key.id);
  CHECK(stage.ring.key_for("stranger:1").empty());
  CHECK(stage.ring.lacking() == std::vector<std::string>{"c"});
  CHECK(stage.ring.in_force().accepted.front() == stage.old_key);
  stage.gets_new(stage.nodes[1]);
  CHECK_FALSE(stage.retires_within(10));
  CHECK(stage.ring.in_force().accepted.front() == stage.new_key);
  CHECK(stage.retires_within(1));
  CHECK(stage.ring.keys() == KeyList{stage.new_key});
  CHECK(stage.ring.in_force().retired == KeyList{stage.old_key});
  CHECK_FALSE(stage.retires_within(3601));
  CHECK(stage.ring.in_force().retired.empty());
}

TEST_CASE("the old key stays for a voter that is away and on a node that is cut off") {
  Ring stage;
  stage.gets_new(stage.nodes[0]);
  stage.nodes[1].alive = false;
  CHECK_FALSE(stage.retires_within(100));
  // The absent voter may return with either key, so no single key is chosen for it.
  CHECK(stage.ring.key_for("c:1").empty());
  stage.nodes.clear();
  CHECK_FALSE(stage.retires_within(100));
  CHECK(stage.retires_within(1, seconds(200)));
}

TEST_CASE("what a node said of its file does not outlive its process") {
  Ring stage;
  for (const KeyRing::Node& node : stage.nodes) stage.gets_new(node);
  stage.nodes[0].boot = 9;
  CHECK_FALSE(stage.retires_within(100));
  CHECK(stage.ring.key_for("b:1") == stage.old_key.id);
}

TEST_CASE("the key that all have outlasts any number of other files, and a change can be undone") {
  Ring stage;
  for (const char digit : {'3', '4', '5', '6'}) stage.ring.set_file(stage.now, {key(digit)});
  CHECK(stage.ring.former() == KeyList{key('5'), stage.old_key});
  CHECK_FALSE(stage.ring.set_file(stage.now, {key('6')}));
  CHECK(stage.ring.set_file(stage.now, {stage.old_key}));
  CHECK(stage.retires_within(11));
  CHECK(stage.ring.keys() == KeyList{stage.old_key});
}

TEST_CASE("I9: a datagram under a retired key is dropped, also of a session that is known") {
  const ClusterKeys one = key('1'), two = key('2');
  SealedDatagrams sender(one.datagram, "c", "aaaaaaaaaaaa");
  SealedDatagrams receiver(two.datagram, "c", "bbbbbbbbbbbb", two.id);
  receiver.add_key(one.datagram, "cccccccccccc", one.id);
  CHECK(receiver.open({}, sender.seal("x")).key == one.id);
  CHECK(sender.open({}, receiver.seal("y", one.id)).text == "y");
  receiver.keep_keys({two});
  CHECK(receiver.open({}, sender.seal("x")).fault == DatagramFault::kWrongKey);
}

TEST_CASE("I9: an acceptor takes a link by any of its keys, and by no other") {
  const std::string a(32, 'a'), b(32, 'b'), c(32, 'c'), wrong(32, 'w');
  for (const bool plaintext : {false, true}) {
    const SecureChannelMaker accepting(a, {b, c}, plaintext);
    for (const std::string& psk : {a, b, c, wrong}) {
      const SecureChannelMaker opening(psk, {}, plaintext);
      const auto opener = opening.make(true), acceptor = accepting.make(false);
      REQUIRE(shake(*opener, *acceptor) == (psk != wrong));
      if (psk == wrong) continue;
      CHECK(acceptor->key() == psk);
      CHECK(acceptor->binding() == opener->binding());
    }
  }
}

}  // namespace azimuth::key_ring_test
