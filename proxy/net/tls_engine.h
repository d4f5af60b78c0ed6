// One TLS connection as bytes in and bytes out, for wires and for links. It knows no descriptor.
//
// Each call appends what is to be sent to its `out`, so nothing is ever half written, and does a
// bounded amount of work, whatever the peer sends. Used by one thread at a time.
#pragma once

#include <openssl/types.h>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace azimuth {

class TlsEngine {
 public:
  static constexpr size_t kRecordBytes = 16384;  // of payload, at most
  enum class Side : uint8_t { kServer, kClient };
  // Why the input has ended. After kGoodbye, writing goes on.
  enum class End : uint8_t { kNone, kGoodbye, kFault, kRenegotiation, kFlood };

  // Input that is fetched straight into OpenSSL's buffer, which saves the copy that feed() takes.
  class Source {
   public:
    // Returns the bytes that it has put at `to`. Fewer than `most`: there are no more for now.
    virtual size_t pull(char* to, size_t most) = 0;

   protected:
    ~Source() = default;
  };

  TlsEngine() = default;
  ~TlsEngine();
  TlsEngine(const TlsEngine&) = delete;
  TlsEngine& operator=(const TlsEngine&) = delete;

  // Starts a connection, in the place of any earlier one.
  void begin(SSL_CTX* context, Side side);
  // Null before begin(). For options and for what the handshake has agreed on.
  SSL* ssl() const { return ssl_; }

  // Replaces the input. The bytes must stay until unread() is 0.
  void feed(std::string_view bytes) { input_ = bytes; }
  size_t unread() const { return input_.size(); }
  // Whether read() may return something without new input.
  bool has_input() const { return buffered_ || !input_.empty(); }

  // Advances the handshake as far as the input goes.
  void shake_hands(std::string& out);
  bool secured() const { return secured_; }
  // Returns the bytes decrypted, or 0 for none; requires secured(). `more`, unless null, is asked
  // when the input runs out. Without `consume`, `most` must be 1.
  size_t read(char* to, size_t most, std::string& out, Source* more = nullptr, bool consume = true);
  // False after a fault. Requires secured().
  bool write(std::string_view plain, std::string& out);
  void say_goodbye(std::string& out);

  End end() const { return end_; }
  // OpenSSL's error code of kFault.
  unsigned long cause() const { return cause_; }

 private:
  static int on_bio_read(BIO* bio, char* to, size_t most, size_t* got);
  static int on_bio_write(BIO* bio, const char* bytes, size_t size, size_t* taken);
  static void on_progress(const SSL* ssl, int where, int value);

  void start_call(std::string& out, Source* more);
  void on_stopped();

  SSL* ssl_ = nullptr;
  std::string_view input_;
  unsigned long cause_ = 0;
  End end_ = End::kNone;
  bool secured_ = false;
  bool buffered_ = false;  // OpenSSL may hold a whole record
  // Of the current call.
  bool starved_ = false;  // OpenSSL asked for input, and got none
  int16_t pulls_left_ = 0;
  int16_t messages_left_ = 0;
  std::string* out_ = nullptr;
  Source* more_ = nullptr;
};

}  // namespace azimuth
