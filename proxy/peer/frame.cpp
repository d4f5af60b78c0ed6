#include "proxy/peer/frame.h"

#include <cstring>

#include "conf/result.h"
#include "health/base/wire.h"
#include "proxy/peer/stream_window.h"

namespace azimuth {
namespace {

bool known(std::uint8_t type) {
  return type >= static_cast<std::uint8_t>(FrameType::kHello) &&
         type <= static_cast<std::uint8_t>(FrameType::kUnused);
}

}  // namespace

void fields(auto& codec, MaybeConst<HelloFrame> auto& m) {
  codec(m.version_least, m.version_most, m.boot);
  for (auto* name : {&m.cluster, &m.node, &m.zone}) codec.text(*name, kNameBytesMax);
  if (codec.more()) codec(m.packs), codec.text(m.region, kNameBytesMax);
  if (codec.more()) codec(m.window_bytes_max);
  if (codec.more(m.notes_async)) codec(m.notes_async);
}

void fields(auto& codec, MaybeConst<OpenFrame> auto& m) {
  codec.byte(m.kind, UINT8_MAX), codec(m.epoch), codec.text(m.node, kNameBytesMax);
  if (codec.more()) codec.byte(m.shared, UINT8_MAX);
}

void fields(auto& codec, MaybeConst<EndFrame> auto& m) {
  codec.byte(m.end, UINT8_MAX), codec(m.delivered);
}

std::string encode(const HelloFrame& frame) { return to_wire(frame); }
std::string encode(const OpenFrame& frame) { return to_wire(frame); }
std::string encode(const EndFrame& frame) { return to_wire(frame); }
std::string encode_number(std::uint64_t value) { return to_wire(value); }
std::string encode_safe(Position safe) { return to_wire(safe); }

std::optional<HelloFrame> decode_hello(std::string_view payload) {
  return from_wire<HelloFrame>(payload);
}

std::optional<OpenFrame> decode_open(std::string_view payload) {
  return from_wire<OpenFrame>(payload);
}

std::optional<EndFrame> decode_end(std::string_view payload) {
  std::optional<EndFrame> frame = from_wire<EndFrame>(payload);
  // A reason of a newer release is no promise that anything did not run.
  if (frame && frame->end != StreamEnd::kDone && frame->end != StreamEnd::kRefused)
    frame->end = StreamEnd::kLost;
  return frame;
}

std::optional<std::uint64_t> decode_window(std::string_view payload) {
  const auto credit = from_wire<std::uint64_t>(payload);
  return credit && *credit <= kTunnelWindowBytesMax ? credit : std::nullopt;
}

std::optional<std::uint32_t> decode_packed(std::string_view payload) {
  return from_wire<std::uint32_t>(payload);
}

std::optional<std::uint32_t> decode_pace(std::string_view payload) {
  const auto delay_us = from_wire<std::uint64_t>(payload);
  if (!delay_us) return std::nullopt;
  return static_cast<std::uint32_t>(std::min<std::uint64_t>(*delay_us, kWriteDelayUsMax));
}

std::optional<std::uint16_t> decode_quorum(std::string_view payload) {
  return from_wire<std::uint16_t>(payload);
}

std::optional<Position> decode_safe(std::string_view payload) {
  return from_wire<Position>(payload);
}

void write_frame_header(char* to, FrameType type, std::uint32_t stream, std::size_t size) {
  AZIMUTH_CHECK(size <= kLinkFrameBytesMax);
  to[0] = static_cast<char>(type);
  write_big_endian(to + 1, 3, size);
  write_big_endian(to + 4, 4, stream);
}

bool FrameReader::read_header(const char*& p, const char* end) {
  const std::size_t n =
      std::min(kFrameHeaderBytes - header_have_, static_cast<std::size_t>(end - p));
  std::memcpy(header_ + header_have_, p, n);
  header_have_ += n;
  p += n;
  if (header_have_ < kFrameHeaderBytes) return false;
  left_ = std::size_t{header_[1]} << 16U | std::size_t{header_[2]} << 8U | header_[3];
  const bool control = known(header_[0]) && header_[0] != static_cast<int>(FrameType::kData);
  bad_ = left_ > (control ? kLinkControlFrameBytesMax : kLinkFrameBytesMax);
  gathered_.clear();
  return true;
}

FrameReader::Got FrameReader::next(const char*& p, const char* end, FrameView& out) {
  while (!bad_) {
    if (header_have_ < kFrameHeaderBytes && !read_header(p, end)) return Got::kNothing;
    if (bad_) break;
    const std::size_t n = std::min(left_, static_cast<std::size_t>(end - p));
    const std::string_view piece(p, n);
    p += n;
    left_ -= n;
    const bool whole = left_ == 0;
    if (whole) header_have_ = 0;
    out.type = static_cast<FrameType>(header_[0]);
    out.stream = std::uint32_t{header_[4]} << 24U | std::uint32_t{header_[5]} << 16U |
                 std::uint32_t{header_[6]} << 8U | header_[7];
    if (out.type == FrameType::kData) {
      out.bytes = piece;
      if (n != 0) return Got::kData;
    } else if (known(header_[0])) {
      if (!whole || !gathered_.empty()) gathered_ += piece;
      if (whole) {
        out.bytes = gathered_.empty() ? piece : gathered_;
        return Got::kControl;
      }
    }
    if (!whole) return Got::kNothing;
  }
  return Got::kBad;
}

}  // namespace azimuth
