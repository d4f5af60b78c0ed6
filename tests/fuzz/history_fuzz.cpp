// Feeds arbitrary bytes to the cluster's history, as a file, as the content of a file with a valid
// checksum, and as a datagram. Whatever is accepted must give records, survive the file, not depend
// on the order of arrival, and reach another node in datagrams.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "conf/fnv.h"
#include "health/history/account.h"
#include "health/history/exchange.h"
#include "health/history/facts.h"

namespace azimuth::history {
namespace {

// No search would guess a checksum, so bytes that are no file get one.
Archive archive_from(std::string_view bytes) {
  if (auto archive = decode_archive(bytes)) return std::move(*archive);
  WireWriter file;
  file.raw("azimuth history 1\n");
  file.text(bytes);
  file.number(fnv1a(bytes));
  return decode_archive(file.take()).value_or(Archive{});
}

void check_archive_file(const Archive& archive, std::uint64_t choice) {
  std::string file = encode(archive);
  const auto loaded = decode_archive(file);
  AZIMUTH_CHECK(loaded && loaded->founding == archive.founding && loaded->facts == archive.facts);
  const std::size_t at = choice % file.size();
  AZIMUTH_CHECK(!decode_archive(std::string_view(file).substr(0, at)));
  file[at] = static_cast<char>(file[at] ^ 1);
  AZIMUTH_CHECK(!decode_archive(file));
}

// The facts arrive by bucket here, and not in the order of the input.
void check_new_node_learns(Exchange& old) {
  Exchange fresh({old.archive().founding}, 0);
  for (std::size_t round = 0; round < kBuckets && fresh.facts() != old.facts(); ++round) {
    const Message question{Message::Type::kHashes, old.archive().founding, 0,
                           fresh.facts().hashes()};
    for (const std::string& answer : old.on_message({}, encode(question))) {
      AZIMUTH_CHECK(answer.size() <= kGroupMessageBytesMax && decode_message(answer));
      fresh.on_message({}, answer);
    }
  }
  AZIMUTH_CHECK(fresh.facts() == old.facts());
}

}  // namespace
}  // namespace azimuth::history

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer's name
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  namespace past = azimuth::history;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  past::Exchange exchange(past::archive_from(bytes), 0);
  exchange.on_message({}, bytes);

  const past::Report report = account_of(exchange.facts());
  AZIMUTH_CHECK(report.records.size() <= 2 * past::kFactsPerTopic);
  for (const past::Record& record : report.records) {
    const bool has_counts = (record.merged | record.superseded | record.set_aside) != 0;
    AZIMUTH_CHECK(record.fate != past::Fate::kNothingLost || !has_counts);
    AZIMUTH_CHECK(record.fate != past::Fate::kNothingLost || !record.doubt);
    AZIMUTH_CHECK(record.quorum_kept || !record.only_quorum);
  }
  past::check_archive_file(exchange.archive(), azimuth::fnv1a(bytes));
  past::check_new_node_learns(exchange);
  return 0;
}
