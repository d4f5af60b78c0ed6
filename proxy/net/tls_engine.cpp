#include "proxy/net/tls_engine.h"

#include "conf/limits.h"
#include "conf/result.h"
#include "proxy/net/openssl.h"

namespace azimuth {
namespace {

static_assert(TlsEngine::kRecordBytes == SSL3_RT_MAX_PLAIN_LENGTH);
// Limits on the work of one call. kMessagesMax counts TLS's own messages, such as tickets and key
// updates.
constexpr int16_t kPullsMax = kReceiveBlockBytes / TlsEngine::kRecordBytes;
constexpr int kRecordsMax = 256;
constexpr int16_t kMessagesMax = 32;

TlsEngine& engine_of(BIO* bio) { return *static_cast<TlsEngine*>(BIO_get_data(bio)); }

}  // namespace

TlsEngine::~TlsEngine() { SSL_free(ssl_); }

void TlsEngine::begin(SSL_CTX* context, Side side) {
  static const std::unique_ptr<BIO_METHOD, Free<BIO_meth_free>> method([] {
    BIO_METHOD* const made = BIO_meth_new(BIO_TYPE_SOURCE_SINK | BIO_get_new_index(), "azimuth");
    AZIMUTH_CHECK(made != nullptr);
    BIO_meth_set_read_ex(made, on_bio_read);
    BIO_meth_set_write_ex(made, on_bio_write);
    BIO_meth_set_ctrl(
        made, [](BIO*, int command, long, void*) { return command == BIO_CTRL_FLUSH ? 1L : 0L; });
    return made;
  }());
  // Free the previous SSL object only on return, because it may hold the last reference to
  // `context`.
  const Ssl earlier(ssl_);
  ssl_ = SSL_new(context);
  BIO* const bio = BIO_new(method.get());
  AZIMUTH_CHECK(ssl_ != nullptr && bio != nullptr);
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl_, bio, bio);
  SSL_set_info_callback(ssl_, on_progress);
  side == Side::kServer ? SSL_set_accept_state(ssl_) : SSL_set_connect_state(ssl_);
  end_ = End::kNone;
  secured_ = buffered_ = false;
}

void TlsEngine::shake_hands(std::string& out) {
  start_call(out, nullptr);
  secured_ = SSL_do_handshake(ssl_) == 1;
  if (!secured_) on_stopped();
}

size_t TlsEngine::read(char* to, size_t most, std::string& out, Source* more, bool consume) {
  start_call(out, more);
  size_t got = 0;
  for (int i = 0; i < kRecordsMax && got < most && end_ == End::kNone; ++i) {
    if (!has_input() && pulls_left_ == 0) break;
    size_t n = 0;
    if ((consume ? SSL_read_ex : SSL_peek_ex)(ssl_, to + got, most - got, &n) != 1) {
      on_stopped();
      break;
    }
    got += n;
    buffered_ = SSL_has_pending(ssl_) == 1;
  }
  return got;
}

bool TlsEngine::write(std::string_view plain, std::string& out) {
  start_call(out, nullptr);
  size_t n = 0;
  if (SSL_write_ex(ssl_, plain.data(), plain.size(), &n) == 1) return true;
  cause_ = take_openssl_error();
  end_ = End::kFault;
  return false;
}

void TlsEngine::say_goodbye(std::string& out) {
  start_call(out, nullptr);
  if (SSL_shutdown(ssl_) < 0) ERR_clear_error();
}

void TlsEngine::start_call(std::string& out, Source* more) {
  out_ = &out;
  more_ = more;
  pulls_left_ = more != nullptr ? kPullsMax : 0;
  messages_left_ = kMessagesMax;
  starved_ = false;
}

// Called after an OpenSSL call has not succeeded. Finds out whether it only needs more input, or
// the connection has ended. SSL_get_error() is avoided, because it requires clearing the error
// queue before every call, which is slow. SSL_want_read() is no help either, because it is also
// true after a failed handshake.
void TlsEngine::on_stopped() {
  buffered_ = false;
  if (starved_) return;
  cause_ = take_openssl_error();
  // OpenSSL also sets SSL_RECEIVED_SHUTDOWN for a fatal alert. Unlike a clean shutdown, that queues
  // an error and makes SSL_in_init() true.
  const bool goodbye = (SSL_get_shutdown(ssl_) & SSL_RECEIVED_SHUTDOWN) != 0 &&
                       (cause_ == 0 || SSL_in_init(ssl_) == 0);
  if (end_ == End::kNone) end_ = goodbye ? End::kGoodbye : End::kFault;
}

// This callback never reports EOF to OpenSSL, which would then refuse to write. A client that has
// only finished sending must still get its replies.
int TlsEngine::on_bio_read(BIO* bio, char* to, size_t most, size_t* got) {
  TlsEngine& self = engine_of(bio);
  *got = 0;
  if (self.end_ == End::kNone && !self.input_.empty()) {
    *got = self.input_.copy(to, most);
    self.input_.remove_prefix(*got);
  } else if (self.end_ == End::kNone && self.pulls_left_ > 0) {
    *got = self.more_->pull(to, most);
    --self.pulls_left_;
    if (*got < most) self.pulls_left_ = 0;
  }
  self.starved_ = *got == 0;
  BIO_clear_retry_flags(bio);
  if (self.starved_) BIO_set_retry_read(bio);
  return self.starved_ ? 0 : 1;
}

int TlsEngine::on_bio_write(BIO* bio, const char* bytes, size_t size, size_t* taken) {
  engine_of(bio).out_->append(bytes, size);
  *taken = size;
  return 1;
}

void TlsEngine::on_progress(const SSL* ssl, int where, int value) {
  TlsEngine& self = engine_of(SSL_get_rbio(ssl));
  if (self.end_ != End::kNone) return;
  if (where == SSL_CB_WRITE_ALERT && (value & 0xff) == SSL_AD_NO_RENEGOTIATION) {
    self.end_ = End::kRenegotiation;
  } else if ((where & SSL_CB_EXIT) != 0 && --self.messages_left_ < 0) {
    self.end_ = End::kFlood;
  }
}

}  // namespace azimuth
