// The only file that knows hiredis.
#include "proxy/base/reply_parser.h"

#include <hiredis/hiredis.h>

#include "conf/result.h"

namespace azimuth {
namespace {

// Nesting must be limited, because hiredis 1.x has no limit and frees replies recursively. The
// limit must be at least 8, because the reply to COMMAND nests that deep. hiredis 0.14 has its own
// limit of 8.
constexpr std::size_t kReplyDepthMax = 16;

std::size_t depth_of(const redisReadTask* task) {
  std::size_t depth = 0;
  for (; task != nullptr; task = task->parent) ++depth;
  return depth;
}

// Returns false if the reply contains a RESP3 type, which only hiredis 1.x parses.
bool convert_reply(const redisReply& from, ParsedReply& to) {
  using enum ParsedReply::Kind;
  switch (from.type) {
    case REDIS_REPLY_NIL:
      return true;
    case REDIS_REPLY_STATUS:
    case REDIS_REPLY_STRING:
    case REDIS_REPLY_ERROR:
      to.kind = from.type == REDIS_REPLY_ERROR ? kError : kText;
      to.text.assign(from.str, from.len);
      return true;
    case REDIS_REPLY_INTEGER:
      to.kind = kInteger;
      to.integer = from.integer;
      return true;
    case REDIS_REPLY_ARRAY:
      to.kind = kArray;
      to.elements.resize(from.elements);
      for (std::size_t i = 0; i < from.elements; ++i) {
        if (!convert_reply(*from.element[i], to.elements[i])) return false;
      }
      return true;
    default:
      return false;
  }
}

void append_leaves(const ParsedReply& array, std::size_t count_max, std::vector<std::string>& out) {
  for (const ParsedReply& each : array.elements) {
    if (out.size() >= count_max) return;
    if (each.kind == ParsedReply::Kind::kArray) {
      append_leaves(each, count_max, out);
    } else if (each.kind == ParsedReply::Kind::kInteger) {
      out.push_back(std::to_string(each.integer));
    } else {
      out.push_back(each.text);
    }
  }
}

}  // namespace

std::vector<std::string> flattened(const ParsedReply& array, std::size_t count_max) {
  std::vector<std::string> leaves;
  append_leaves(array, count_max, leaves);
  return leaves;
}

// A hiredis reader that builds replies with the library's own functions, but checks each array
// first: hiredis would allocate whatever a header announces.
class ReplyParser::Hiredis {
 public:
  explicit Hiredis(std::size_t elements_max) : elements_max_(elements_max) {
    AZIMUTH_CHECK(reader_ != nullptr);
    usual_ = bounded_ = *reader_->fn;
    // `count` is declared auto, because it is an int in hiredis 0.14 and a size_t in 1.x.
    bounded_.createArray = [](const redisReadTask* task, auto count) -> void* {
      Hiredis& self = *static_cast<Hiredis*>(task->privdata);
      const bool admitted = self.admit_array(static_cast<std::size_t>(count), depth_of(task));
      return admitted ? self.usual_.createArray(task, count) : nullptr;
    };
    reader_->fn = &bounded_;
    reader_->privdata = this;
  }
  ~Hiredis() { redisReaderFree(reader_); }
  Hiredis(const Hiredis&) = delete;
  Hiredis& operator=(const Hiredis&) = delete;

  void feed(std::string_view bytes) { redisReaderFeed(reader_, bytes.data(), bytes.size()); }

  std::optional<ParsedReply> next() {
    void* whole = nullptr;
    if (!error().empty() || redisReaderGetReply(reader_, &whole) != REDIS_OK || whole == nullptr) {
      return std::nullopt;
    }
    const std::unique_ptr<void, void (*)(void*)> owned(whole, freeReplyObject);
    ParsedReply reply;
    if (convert_reply(*static_cast<const redisReply*>(whole), reply)) return reply;
    refusal_ = "Protocol error, got a type of RESP3";
    return std::nullopt;
  }

  std::string_view error() const { return refusal_.empty() ? reader_->errstr : refusal_; }

 private:
  bool admit_array(std::size_t count, std::size_t depth) {
    if (count > elements_max_) refusal_ = "an array has too many elements";
    if (depth > kReplyDepthMax) refusal_ = "arrays are nested too deeply";
    return refusal_.empty();
  }

  redisReader* const reader_ = redisReaderCreate();
  const std::size_t elements_max_;
  redisReplyObjectFunctions usual_{};
  redisReplyObjectFunctions bounded_{};
  // Our own error text, because hiredis reports a refused array as "Out of memory".
  std::string_view refusal_;
};

ReplyParser::ReplyParser(std::size_t elements_max)
    : hiredis_(std::make_unique<Hiredis>(elements_max)) {}

ReplyParser::ReplyParser(ReplyParser&&) noexcept = default;

ReplyParser::~ReplyParser() = default;

void ReplyParser::feed(std::string_view bytes) { hiredis_->feed(bytes); }

std::optional<ParsedReply> ReplyParser::next() { return hiredis_->next(); }

std::string_view ReplyParser::error() const { return hiredis_->error(); }

}  // namespace azimuth
