// The frames that a link gathers during one turn of the loop.
//
// Invariants: bytes() is always a run of whole frames. Consecutive data of one stream shares a DATA
// frame, up to kLinkFrameBytesMax. Pure.
#pragma once

#include <sys/uio.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "proxy/peer/frame.h"

namespace azimuth {

class FrameWriter {
 public:
  void put(FrameType type, std::uint32_t stream, std::string_view payload) {
    char header[kFrameHeaderBytes];
    write_frame_header(header, type, stream, payload.size());
    bytes_.append(header, kFrameHeaderBytes);
    bytes_ += payload;
    last_data_at_ = kNoData;
  }

  // Appends the first `n` bytes of `pieces` as DATA. Requires n <= kLinkFrameBytesMax.
  void put_data(std::uint32_t stream, const iovec* pieces, int count, std::size_t n) {
    if (last_data_at_ == kNoData || last_data_stream_ != stream ||
        last_data_size() + n > kLinkFrameBytesMax) {
      last_data_at_ = bytes_.size();
      last_data_stream_ = stream;
      bytes_.append(kFrameHeaderBytes, '\0');
    }
    write_frame_header(&bytes_[last_data_at_], FrameType::kData, stream, last_data_size() + n);
    for (int i = 0; i < count && n != 0; ++i) {
      const std::size_t part = std::min(n, pieces[i].iov_len);
      bytes_.append(static_cast<const char*>(pieces[i].iov_base), part);
      n -= part;
    }
  }

  void clear() {
    bytes_.clear();
    last_data_at_ = kNoData;
  }
  // Frees the memory that is not in use.
  void shrink() { std::string(bytes_).swap(bytes_); }

  std::string_view bytes() const { return bytes_; }
  std::size_t size() const { return bytes_.size(); }
  bool empty() const { return bytes_.empty(); }

 private:
  static constexpr std::size_t kNoData = SIZE_MAX;
  std::size_t last_data_size() const { return bytes_.size() - last_data_at_ - kFrameHeaderBytes; }

  std::string bytes_;
  std::size_t last_data_at_ = kNoData;  // where the last frame starts, if it is DATA
  std::uint32_t last_data_stream_ = 0;
};

}  // namespace azimuth
