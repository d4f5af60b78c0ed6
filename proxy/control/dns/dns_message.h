// DNS messages for an authoritative server: RFC 1035, with EDNS (RFC 6891) and its client subnet
// option (RFC 7871). libresolv does the parsing and the coding of names. No sockets, no state.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace azimuth {

enum class DnsType : std::uint16_t {
  kA = 1,
  kNs = 2,
  kSoa = 6,
  kAaaa = 28,
  kSrv = 33,
  kIxfr = 251,
  kAxfr = 252,
  kAny = 255
};
enum class DnsCode : std::uint8_t {
  kNoError = 0,
  kFormErr = 1,
  kServFail = 2,
  kNxDomain = 3,
  kNotImp = 4,
  kRefused = 5,
  kBadVers = 16
};
enum class DnsTransport : std::uint8_t { kUdp, kTcp };

// The client's network, as a resolver passes it in the EDNS client subnet option.
struct DnsSubnet {
  std::string ip;  // the IP address in binary form, 4 or 16 bytes
  std::uint8_t bits = 0;
};

struct DnsQuery {
  std::uint16_t id = 0, flags = 0;
  DnsCode fault = DnsCode::kNoError;  // if not kNoError, respond with this error code
  std::string question;  // the question section in wire format; empty if it is malformed
  std::string name;      // the queried name in its original letter case, without the final dot
  DnsType type = DnsType::kA;
  bool edns = false, dnssec_ok = false;
  std::uint16_t udp_bytes_max = 512;
  std::optional<DnsSubnet> subnet;
};

// Parses a query. Returns nullopt if the packet must be ignored, because it is a response or is
// shorter than a DNS header.
std::optional<DnsQuery> parse_dns_query(std::string_view packet);

// One resource record. The functions below that build or encode records require valid domain names,
// and fail an assertion otherwise.
struct DnsRecord {
  std::string name;
  DnsType type;
  std::string data;  // the RDATA, in wire format

  friend bool operator==(const DnsRecord&, const DnsRecord&) = default;
};
// Returns an A record if `ip` has 4 bytes, and otherwise an AAAA record.
DnsRecord address_record(const std::string& name, const std::string& ip);
DnsRecord ns_record(const std::string& name, const std::string& server);
DnsRecord srv_record(const std::string& name, std::uint16_t priority, std::uint16_t port,
                     const std::string& target);
DnsRecord soa_record(const std::string& name, const std::string& server,
                     std::uint32_t negative_ttl_s);

struct DnsAnswer {
  DnsCode code = DnsCode::kNoError;
  std::uint32_t ttl_s = 0;
  std::vector<DnsRecord> answers, authorities, additionals;
};

// Encodes the response within the client's size limit. Additional records are dropped first. If
// other records do not fit either, a UDP response gets the truncation flag. Over TCP the caller
// must add the length prefix.
std::string encode_dns_response(const DnsQuery& query, const DnsAnswer& answer,
                                DnsTransport transport);

}  // namespace azimuth
