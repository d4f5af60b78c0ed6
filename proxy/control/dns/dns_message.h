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

// The network on whose behalf a resolver asks.
struct DnsSubnet {
  std::string ip;  // 4 or 16 bytes
  std::uint8_t bits = 0;
};

struct DnsQuery {
  std::uint16_t id = 0, flags = 0;
  DnsCode fault = DnsCode::kNoError;  // anything else is the answer, whatever was asked
  std::string question;               // as on the wire; empty if it could not be read
  std::string name;                   // in the asker's case, without a final dot
  DnsType type = DnsType::kA;
  bool edns = false, dnssec_ok = false;
  std::uint16_t udp_bytes_max = 512;
  std::optional<DnsSubnet> subnet;
};

// Returns nothing for what must not be answered: a response, or less than a header.
std::optional<DnsQuery> parse_dns_query(std::string_view packet);

// Names that are passed to the functions below must be valid.
struct DnsRecord {
  std::string name;
  DnsType type;
  std::string data;  // as on the wire

  friend bool operator==(const DnsRecord&, const DnsRecord&) = default;
};
// A or AAAA, by the size of `ip`.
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

// The response, within the size that the asker takes. Additional records are dropped first; if
// others must go too, it is marked as truncated. Over TCP the caller adds the length.
std::string encode_dns_response(const DnsQuery& query, const DnsAnswer& answer,
                                DnsTransport transport);

}  // namespace azimuth
