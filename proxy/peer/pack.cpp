#include "proxy/peer/pack.h"

#include <zstd.h>

#include <algorithm>
#include <array>
#include <utility>

#include "conf/result.h"

namespace azimuth {
namespace {

// What stands in front of every zstd frame. Other formats that the library may read (those of its
// years before 1.0, skippable frames) are none of ours.
constexpr std::string_view kMagic = "\x28\xB5\x2F\xFD";

// Not worth the guess of what they look like.
constexpr std::size_t kSampleBytesLeast = 512;

constexpr std::size_t kPauseBytesLeast = 256 * kKiB;
constexpr std::size_t kPauseBytesMost = 4 * kMiB;

// The tables of zstd's lowest levels remember little of a wide window. A larger one finds more in
// common data than long-distance matching does, in less time.
constexpr int kSmallTableLevelMost = 2;
constexpr int kWideTableLog = 17;

constexpr std::uint32_t kModeBits = 2;
constexpr unsigned kHeaderBitsMax = 21;  // three bytes
// A chunk that does not shrink is a little longer when it is packed.
constexpr std::size_t kChunkWireBytesMax = kPackChunkBytesMax + 1 * kKiB;
static_assert(kChunkWireBytesMax << kModeBits < std::size_t{1} << kHeaderBitsMax);

bool is_error(std::size_t code) { return ZSTD_isError(code) != 0; }

void put_chunk(ChunkMode mode, std::string_view bytes, std::string& out) {
  auto header = static_cast<std::uint32_t>(bytes.size() << kModeBits) | static_cast<unsigned>(mode);
  for (; header >= 0x80; header >>= 7U) out += static_cast<char>(header | 0x80U);
  out += static_cast<char>(header);
  out += bytes;
}

}  // namespace

void FreeZstd::operator()(ZSTD_CCtx_s* context) const { ZSTD_freeCCtx(context); }
void FreeZstd::operator()(ZSTD_DCtx_s* context) const { ZSTD_freeDCtx(context); }

// --- what does not shrink ----------------------------------------------------------------------

bool looks_random(std::string_view bytes) {
  if (bytes.size() < kSampleBytesLeast) return false;
  constexpr std::size_t kRuns = 16, kRunBytes = 64;
  std::array<std::uint16_t, 256> counts{};
  std::size_t n = 0;
  const std::size_t stride = bytes.size() / kRuns;
  const std::size_t run = std::min(kRunBytes, stride);
  for (std::size_t at = 0; at + run <= bytes.size() && n < kRuns * run; at += stride) {
    for (const char c : bytes.substr(at, run)) ++counts[static_cast<unsigned char>(c)];
    n += run;
  }
  // How often two bytes of the sample are the same: once in 256 where all are as likely, once in 64
  // in base64, once in 16 in a text.
  std::size_t same = 0;
  for (const std::size_t count : counts) same += count * count;
  return (same - n) * 200 < n * n;
}

bool PackSkips::skip(std::string_view chunk) {
  random_ = looks_random(chunk);
  if (!random_ || fruitless_ < 2 || pause_left_ == 0) return false;
  pause_left_ -= std::min(pause_left_, chunk.size());
  return true;
}

void PackSkips::note(std::size_t plain, std::size_t packed) {
  if (!random_) return;
  if (packed < plain - plain / 32) {
    fruitless_ = 0;
    pause_bytes_ = 0;
    return;
  }
  if (++fruitless_ < 2) return;
  pause_bytes_ = std::clamp(pause_bytes_ * 2, kPauseBytesLeast, kPauseBytesMost);
  pause_left_ = pause_bytes_;
}

// --- out ---------------------------------------------------------------------------------------

void Packer::reshape(PackShape shape) {
  if (shape == shape_) return;
  shape_ = shape;
  fresh_ = true;
}

bool Packer::begin() {
  if (context_ == nullptr) context_.reset(ZSTD_createCCtx());
  if (context_ == nullptr) return false;
  ZSTD_CCtx* context = context_.get();
  ZSTD_CCtx_reset(context, ZSTD_reset_session_and_parameters);
  const auto set = [context](ZSTD_cParameter parameter, int value) {
    AZIMUTH_CHECK(!is_error(ZSTD_CCtx_setParameter(context, parameter, value)));
  };
  set(ZSTD_c_compressionLevel, shape_.level);
  set(ZSTD_c_windowLog, static_cast<int>(shape_.window_log));
  set(ZSTD_c_contentSizeFlag, 0);
  if (shape_.window_log > kPackWindowLog) {
    // Replication says again what it said megabytes ago.
    set(ZSTD_c_enableLongDistanceMatching, shape_.long_distance ? 1 : 0);
    if (!shape_.long_distance && shape_.level <= kSmallTableLevelMost) {
      set(ZSTD_c_hashLog, kWideTableLog);
    }
  } else {
    set(ZSTD_c_hashLog, kPackSmallTableLog);
    set(ZSTD_c_chainLog, kPackSmallTableLog);
  }
  scratch_.resize(ZSTD_compressBound(kPackChunkBytesMax));
  return true;
}

void Packer::pack(std::string_view plain, std::string& out) {
  if (!wants(plain.size())) return pass(plain, out);
  while (!plain.empty()) {
    const std::string_view chunk = plain.substr(0, kPackChunkBytesMax);
    plain.remove_prefix(chunk.size());
    if (skips_ && random_.skip(chunk)) {
      skipped_ += chunk.size();
      put_chunk(ChunkMode::kPlain, chunk, out);
    } else {
      pack_chunk(chunk, out);
    }
  }
}

void Packer::pass(std::string_view plain, std::string& out) {
  for (; !plain.empty(); plain.remove_prefix(std::min(plain.size(), kPackChunkBytesMax))) {
    put_chunk(ChunkMode::kPlain, plain.substr(0, kPackChunkBytesMax), out);
  }
}

void Packer::pack_chunk(std::string_view plain, std::string& out) {
  if (fresh_ && !begin()) return put_chunk(ChunkMode::kPlain, plain, out);
  ZSTD_inBuffer in{plain.data(), plain.size(), 0};
  ZSTD_outBuffer packed{scratch_.data(), scratch_.size(), 0};
  const std::size_t left = ZSTD_compressStream2(context_.get(), &packed, &in, ZSTD_e_flush);
  if (left != 0) {  // out of memory: what the stream has taken is sent as it is
    context_.reset();
    fresh_ = true;
    return put_chunk(ChunkMode::kPlain, plain, out);
  }
  random_.note(plain.size(), packed.pos);
  put_chunk(fresh_ ? ChunkMode::kFresh : ChunkMode::kPacked, {scratch_.data(), packed.pos}, out);
  fresh_ = false;
}

void Packer::rest(std::string& out) {
  if (context_ == nullptr) return;
  context_.reset();
  std::string().swap(scratch_);
  fresh_ = true;
  put_chunk(ChunkMode::kRest, {}, out);
}

std::size_t Packer::memory() const {
  return awake() ? ZSTD_sizeof_CCtx(context_.get()) + scratch_.capacity() : 0;
}

// --- in ----------------------------------------------------------------------------------------

std::size_t Unpacker::memory() const { return ZSTD_sizeof_DCtx(context_.get()); }

std::size_t Unpacker::read(char* to, std::size_t size) {
  std::span<char> room(to, size);
  while (!room.empty() && !done()) {
    if (left_ == 0 && !more_) {
      read_header_byte();
    } else {
      mode_ == ChunkMode::kPlain ? read_plain(room) : read_packed(room);
    }
  }
  return size - room.size();
}

void Unpacker::read_header_byte() {
  const auto byte = static_cast<unsigned char>(in_.front());
  in_.remove_prefix(1);
  header_ |= (byte & 0x7FU) << header_bits_;
  header_bits_ = (byte & 0x80U) != 0 ? header_bits_ + 7 : 0;
  if (header_bits_ == 0) return begin_chunk(std::exchange(header_, 0));
  if (header_bits_ >= kHeaderBitsMax) fail("a chunk longer than any");
}

void Unpacker::begin_chunk(std::uint32_t header) {
  mode_ = static_cast<ChunkMode>(header & ((1U << kModeBits) - 1));
  left_ = header >> kModeBits;
  plain_left_ = kPackChunkBytesMax;
  if (mode_ == ChunkMode::kRest) {
    context_.reset();
    if (left_ != 0) fail("a rest with bytes");
    return;
  }
  if (mode_ == ChunkMode::kPacked && context_ == nullptr)
    return fail("a stream that was never begun");
  if (left_ == 0) return fail("a chunk without bytes");
  if (left_ > (mode_ == ChunkMode::kPlain ? kPackChunkBytesMax : kChunkWireBytesMax)) {
    return fail("a chunk longer than any");
  }
  if (mode_ != ChunkMode::kFresh) return;
  if (context_ == nullptr) context_.reset(ZSTD_createDCtx());
  if (context_ == nullptr || is_error(ZSTD_DCtx_reset(context_.get(), ZSTD_reset_session_only)) ||
      is_error(ZSTD_DCtx_setParameter(context_.get(), ZSTD_d_windowLogMax,
                                      static_cast<int>(window_log_)))) {
    return fail("no memory");
  }
  magic_seen_ = 0;
}

void Unpacker::read_plain(std::span<char>& room) {
  const std::size_t n = in_.copy(room.data(), std::min(left_, room.size()));
  in_.remove_prefix(n);
  left_ -= n;
  room = room.subspan(n);
}

bool Unpacker::is_magic(std::string_view bytes) {
  const std::size_t n = std::min(kMagic.size() - magic_seen_, bytes.size());
  if (bytes.substr(0, n) != kMagic.substr(magic_seen_, n)) return false;
  magic_seen_ += n;
  return true;
}

void Unpacker::read_packed(std::span<char>& room) {
  const std::string_view piece = in_.substr(0, left_);
  if (!is_magic(piece)) return fail("no zstd");
  // One more byte than it may be, so that one that is too long is found out.
  ZSTD_inBuffer in{piece.data(), piece.size(), 0};
  ZSTD_outBuffer out{room.data(), std::min(room.size(), plain_left_ + 1), 0};
  const std::size_t code = ZSTD_decompressStream(context_.get(), &out, &in);
  in_.remove_prefix(in.pos);
  left_ -= in.pos;
  if (is_error(code)) return fail(ZSTD_getErrorName(code));
  if (code == 0) return fail("a stream that ends by itself");
  if (out.pos > plain_left_) return fail("a chunk that holds more than any");
  plain_left_ -= out.pos;
  more_ = out.pos == out.size;
  room = room.subspan(out.pos);
}

}  // namespace azimuth
