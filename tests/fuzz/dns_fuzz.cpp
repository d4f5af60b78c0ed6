// Parses arbitrary bytes as a DNS query, and as another node's listing of its services. Nothing may
// crash. The response must be readable by libresolv, must fit the client's UDP size limit, and must
// not itself parse as a query, or two servers could answer each other for ever.
#include <arpa/nameser.h>

#include <cstdint>
#include <string>
#include <string_view>

#include "conf/result.h"
#include "proxy/control/dns/dns_zone.h"

// NOLINTNEXTLINE(readability-identifier-naming): libFuzzer's name
extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace azimuth;
  const std::string_view packet(reinterpret_cast<const char*>(data), size);
  Directory directory;
  directory.self = decode_listing(packet);
  directory.self.id = std::string(kNameBytesMax, '.');
  const auto query = parse_dns_query(packet);
  if (!query) return 0;

  for (int i = 0; i < query->id % 80; ++i) {
    const std::string ip(i % 2 == 0 ? 4 : 16, static_cast<char>(i));
    directory.others.push_back({"n" + std::to_string(i),
                                i % 3 == 0 ? "a" : "b",
                                i % 7 != 0,
                                {{Service::kRedis, ip, 6380}, {Service::kDns, ip, 53}}});
  }
  DnsSettings settings;
  settings.name = "redis.test";
  const DnsAnswer answer = answer_dns_query(settings, directory, *query, "\4\4\4\1", query->id);
  for (const DnsTransport transport : {DnsTransport::kUdp, DnsTransport::kTcp}) {
    const std::string response = encode_dns_response(*query, answer, transport);
    ns_msg message;
    AZIMUTH_CHECK(ns_initparse(reinterpret_cast<const unsigned char*>(response.data()),
                               static_cast<int>(response.size()), &message) == 0);
    AZIMUTH_CHECK(ns_msg_id(message) == query->id);
    AZIMUTH_CHECK(transport == DnsTransport::kTcp || response.size() <= query->udp_bytes_max);
    AZIMUTH_CHECK(!parse_dns_query(response));
  }
  return 0;
}
