// Links without encryption, for machines that are joined by a network that encrypts by itself. The
// key is asked for all the same: each side sends a fresh number, then the other proves that it
// knows the key by a MAC of both numbers. Nothing else is said before.
//
//   opener                            acceptor
//     "azimuth plain 1\n" number  ->
//                                 <-  "azimuth plain 1\n" number
//     MAC("opener" both)          ->                                 checked first,
//                                 <-  MAC("acceptor" both)           then answered

#include <algorithm>
#include <cstring>

#include "conf/result.h"
#include "proxy/base/random.h"
#include "proxy/peer/tls.h"

namespace azimuth {
namespace {

constexpr std::string_view kGreeting = "azimuth plain 1\n";
constexpr std::size_t kNumberBytes = 32;

class PlainChannel final : public SecureChannel {
 public:
  PlainChannel(const Keys& keys, bool opener) : SecureChannel(keys, opener) {
    if (opener_) greet();
  }

  void receive(std::string_view wire) override { in_ = wire; }

  std::size_t read(char* to, std::size_t size) override {
    while (state_ == State::kHandshake && gather()) step();
    if (state_ != State::kOpen) return 0;
    const std::size_t n = std::min(size, in_.size());
    std::memcpy(to, in_.data(), n);
    in_.remove_prefix(n);
    return n;
  }

  void write(std::string_view plain) override {
    AZIMUTH_CHECK(state_ != State::kHandshake);
    if (state_ == State::kOpen) wire_ += plain;
  }

  std::string binding() const override {
    return opener_ ? own_number_ + peer_number_ : peer_number_ + own_number_;
  }

 private:
  void greet() {
    wire_ += kGreeting;
    wire_ += own_number_;
  }

  // Whether the handshake's next message is there, whole.
  bool gather() {
    const std::size_t wanted = peer_number_.empty() ? kGreeting.size() + kNumberBytes : kProofBytes;
    const std::size_t n = std::min(wanted - gathered_.size(), in_.size());
    gathered_ += in_.substr(0, n);
    in_.remove_prefix(n);
    return gathered_.size() == wanted;
  }

  void step() {
    if (peer_number_.empty()) {
      if (!gathered_.starts_with(kGreeting)) return fail("the peer does not speak plain text");
      peer_number_ = gathered_.substr(kGreeting.size());
      if (opener_) {
        wire_ += proof("", true);
      } else {
        greet();
      }
    } else {
      if (!accept_proof("", gathered_))
        return fail_over_key("the peer does not know the cluster key");
      if (!opener_) wire_ += proof("", false);
      state_ = State::kOpen;
    }
    gathered_.clear();
  }

  const std::string own_number_ = random_bytes(kNumberBytes);
  std::string peer_number_;
  std::string gathered_;
  std::string_view in_;
};

}  // namespace

std::unique_ptr<SecureChannelMaker> make_plaintext(std::string_view psk,
                                                   const std::vector<std::string>& others) {
  return std::make_unique<SecureChannelMaker>(psk, others, [](auto& keys, bool opener) {
    return std::make_unique<PlainChannel>(keys, opener);
  });
}

}  // namespace azimuth
