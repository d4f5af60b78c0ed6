// One TLS connection as bytes in and bytes out, without a socket. Used by Wire and by the links
// between nodes.
//
// Each call appends the bytes to send to its argument `out`, so there are no partial writes. Each
// call does a bounded amount of work, whatever the peer sends. Used by one thread at a time.
#pragma once

#include <openssl/types.h>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace azimuth {

class TlsEngine {
 public:
  static constexpr size_t kRecordBytes = 16384;  // the largest payload of one record
  enum class Side : uint8_t { kServer, kClient };
  // Why the input has ended. After kGoodbye (the peer's close_notify), writing still works.
  enum class End : uint8_t { kNone, kGoodbye, kFault, kRenegotiation, kFlood };

  // A source from which read() pulls input straight into OpenSSL's buffer. That saves one copy
  // compared with feed().
  class Source {
   public:
    // Copies input to `to`, and returns the number of bytes. Fewer than `most` means that no more
    // is available for now.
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
  // Gives access to options and to the handshake's results. Returns null before begin().
  SSL* ssl() const { return ssl_; }

  // Sets the encrypted input, replacing any earlier input. The bytes are not copied, so they must
  // stay valid until unread() is 0.
  void feed(std::string_view bytes) { input_ = bytes; }
  size_t unread() const { return input_.size(); }
  // Whether read() may return something without new input.
  bool has_input() const { return buffered_ || !input_.empty(); }

  // Advances the handshake as far as the input goes.
  void shake_hands(std::string& out);
  bool secured() const { return secured_; }
  // Decrypts into `to`, and returns the number of bytes, possibly 0. Requires secured(). When the
  // input runs out, it is pulled from `more`, unless that is null. If `consume` is false, the call
  // only peeks, and `most` must be 1.
  size_t read(char* to, size_t most, std::string& out, Source* more = nullptr, bool consume = true);
  // Encrypts `plain` and appends it to `out`. Returns false on failure. Requires secured().
  bool write(std::string_view plain, std::string& out);
  void say_goodbye(std::string& out);

  End end() const { return end_; }
  // Returns OpenSSL's error code if end() is kFault.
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
  // The members below hold the state of the current call.
  bool starved_ = false;  // OpenSSL asked for input, and got none
  int16_t pulls_left_ = 0;
  int16_t messages_left_ = 0;
  std::string* out_ = nullptr;
  Source* more_ = nullptr;
};

}  // namespace azimuth
