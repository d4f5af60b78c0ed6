// Feeds arbitrary bytes to the cluster's history, as a file, as a datagram, and as the bodies of
// facts. Whatever is accepted must give records, survive the file, and fit into datagrams.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "health/history/account.h"
#include "health/history/exchange.h"
#include "health/history/facts.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  namespace past = azimuth::history;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  past::Exchange exchange(past::decode_archive(bytes).value_or(past::Archive{}), 0);
  exchange.on_message({}, bytes);

  AZIMUTH_CHECK(account_of(exchange.facts()).records.size() <= 2 * past::kFactsPerTopic);
  const auto loaded = past::decode_archive(encode(exchange.archive()));
  AZIMUTH_CHECK(loaded && loaded->facts == exchange.facts());
  const past::Message question{past::Message::Type::kHashes, exchange.archive().founding};
  for (const std::string& answer : exchange.on_message({}, encode(question)))
    AZIMUTH_CHECK(answer.size() <= azimuth::kGroupMessageBytesMax && past::decode_message(answer));
  return 0;
}
