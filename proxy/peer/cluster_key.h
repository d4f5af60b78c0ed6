// The one secret of a cluster, and the keys that are derived from it.
//
// Invariants: the text of the key is in no error, log or status; a file that others could read is
// refused, unless it is a mounted secret. Keys of different purposes are independent (HKDF-SHA256,
// RFC 5869, a label for each): who learns one learns nothing of another. Derivation is pure;
// reading touches the disk. Any thread.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "conf/result.h"

namespace azimuth {

// 256 bits, wiped when they go out of use.
class SecretKey {
 public:
  static constexpr std::size_t kBytes = 32;

  SecretKey() = default;
  SecretKey(const SecretKey&) = default;
  SecretKey& operator=(const SecretKey&) = default;
  ~SecretKey();

  std::string_view view() const {
    return {reinterpret_cast<const char*>(bytes_.data()), bytes_.size()};
  }
  std::uint8_t* data() { return bytes_.data(); }

 private:
  std::array<std::uint8_t, kBytes> bytes_{};
};

// HKDF-SHA256 of `key` for the purpose that `label` names, bound to `context`.
SecretKey derive_key(const SecretKey& key, std::string_view label, std::string_view context = {});

// HMAC-SHA256, all 32 bytes.
std::array<std::uint8_t, 32> keyed_digest(std::string_view key, std::string_view text);

struct ClusterKeys {
  SecretKey datagram;  // the root of each session's key, see sealed_datagram.h
  SecretKey link;      // the PSK of the TLS links
  SecretKey token;     // of AZIMUTH TOKEN
  SecretKey root;      // as in the file: only to derive keys for further purposes from
  std::string id;      // eight hexadecimal digits that name the key and reveal nothing of it

  friend bool operator==(const ClusterKeys& a, const ClusterKeys& b) {
    return a.root.view() == b.root.view();
  }
};
ClusterKeys keys_of(const SecretKey& root);

using KeyList = std::vector<ClusterKeys>;
inline constexpr std::size_t kKeysInFileMax = 2;

// One key, or two on a line each: 64 hexadecimal digits, whatever an editor has put around them.
Result<KeyList> parse_cluster_keys(std::string_view bytes);
// The keys in a file of mode 0600 or stricter. The error says what to do; it is kUnavailable where
// there is no such file.
Result<KeyList> read_cluster_key(const std::string& path);

}  // namespace azimuth
