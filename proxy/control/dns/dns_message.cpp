#include "proxy/control/dns/dns_message.h"

#include <arpa/nameser.h>

#include <algorithm>
#include <array>
#include <initializer_list>

#include "conf/limits.h"
#include "conf/result.h"

namespace azimuth {
namespace {

// These constants are bits of the flags field in the DNS header.
constexpr unsigned kDnsResponse = 0x8000, kDnsOpcode = 0x7800, kDnsAuthoritative = 0x0400,
                   kDnsTruncated = 0x0200, kDnsRecursionDesired = 0x0100,
                   kDnsCheckingDisabled = 0x0010;
// The "DNSSEC OK" flag, which EDNS stores in the TTL field of the OPT record.
constexpr unsigned kDnssecOk = 0x8000;
constexpr unsigned kSubnetOption = 8;
constexpr unsigned kPointerToQuestion = 0xC000 | NS_HFIXEDSZ;

// Reads the big-endian 16-bit word at offset `at`. Most fields of a DNS message have this form.
std::uint16_t dns_word(std::string_view bytes, std::size_t at) {
  return static_cast<std::uint16_t>(static_cast<unsigned char>(bytes[at]) << 8U |
                                    static_cast<unsigned char>(bytes[at + 1]));
}

std::string dns_words(std::initializer_list<std::size_t> words) {
  std::string out;
  for (const std::size_t word : words) {
    out += static_cast<char>(word >> 8U);
    out += static_cast<char>(word);
  }
  return out;
}

std::string dns_long(std::uint32_t value) { return dns_words({value >> 16U, value}); }

std::string dns_name(const std::string& text) {
  std::array<unsigned char, NS_MAXCDNAME> bytes{};
  const int size = ns_name_compress(text.c_str(), bytes.data(), bytes.size(), nullptr, nullptr);
  AZIMUTH_CHECK(size > 0);
  return {bytes.begin(), bytes.begin() + size};
}

std::optional<DnsSubnet> read_subnet(std::string_view option) {
  if (option.size() < 4) return std::nullopt;
  const std::uint16_t family = dns_word(option, 0);
  const std::size_t ip_bytes = family == 1 ? NS_INADDRSZ : family == 2 ? NS_IN6ADDRSZ : 0;
  DnsSubnet subnet{std::string(option.substr(4)), static_cast<std::uint8_t>(option[2])};
  if (ip_bytes == 0 || subnet.ip.size() > ip_bytes || subnet.ip.size() != (subnet.bits + 7U) / 8) {
    return std::nullopt;
  }
  subnet.ip.resize(ip_bytes);
  return subnet;
}

DnsCode read_edns(const ns_rr& record, DnsQuery& query) {
  const bool at_root = record.name[0] == '\0';
  if (query.edns || !at_root) return DnsCode::kFormErr;
  query.edns = true;
  query.dnssec_ok = (record.ttl & kDnssecOk) != 0;
  query.udp_bytes_max =
      std::clamp<std::uint16_t>(record.rr_class, NS_PACKETSZ, kDnsDatagramBytesMax);
  if ((record.ttl >> 16U & 0xFFU) != 0) return DnsCode::kBadVers;
  std::string_view options(reinterpret_cast<const char*>(record.rdata), record.rdlength);
  while (!options.empty()) {
    if (options.size() < 4 || options.size() - 4 < dns_word(options, 2)) return DnsCode::kFormErr;
    const std::string_view option = options.substr(4, dns_word(options, 2));
    if (dns_word(options, 0) == kSubnetOption) {
      query.subnet = read_subnet(option);
      if (!query.subnet) return DnsCode::kFormErr;
    }
    options.remove_prefix(4 + option.size());
  }
  return DnsCode::kNoError;
}

DnsCode read_sections(std::string_view packet, DnsQuery& query) {
  ns_msg message;
  ns_rr record;
  const auto* const bytes = reinterpret_cast<const unsigned char*>(packet.data());
  if (ns_initparse(bytes, static_cast<int>(packet.size()), &message) != 0 ||
      ns_msg_count(message, ns_s_qd) != 1 || ns_parserr(&message, ns_s_qd, 0, &record) != 0) {
    return DnsCode::kFormErr;
  }
  query.name = record.name;
  query.type = static_cast<DnsType>(record.type);
  query.question = dns_name(query.name) + dns_words({record.type, record.rr_class});
  const bool is_internet = record.rr_class == ns_c_in;
  for (int i = 0; i < ns_msg_count(message, ns_s_ar); ++i) {
    if (ns_parserr(&message, ns_s_ar, i, &record) != 0) return DnsCode::kFormErr;
    const DnsCode fault = record.type == ns_t_opt ? read_edns(record, query) : DnsCode::kNoError;
    if (fault != DnsCode::kNoError) return fault;
  }
  return is_internet ? DnsCode::kNoError : DnsCode::kRefused;
}

std::string encode_edns(const DnsQuery& query, DnsCode code) {
  std::string options;
  if (query.subnet) {
    const std::size_t bits = query.subnet->bits;
    const std::string prefix = query.subnet->ip.substr(0, (bits + 7) / 8);
    const unsigned family = query.subnet->ip.size() == NS_INADDRSZ ? 1 : 2;
    // Set the scope prefix equal to the source prefix, so that resolvers cache the answer only for
    // this subnet.
    options = dns_words({kSubnetOption, 4 + prefix.size(), family, bits << 8U | bits}) + prefix;
  }
  const unsigned upper_code = static_cast<unsigned>(code) >> 4U;
  return dns_name(".") +
         dns_words({ns_t_opt, kDnsDatagramBytesMax, upper_code << 8U,
                    query.dnssec_ok ? kDnssecOk : 0, options.size()}) +
         options;
}

}  // namespace

std::optional<DnsQuery> parse_dns_query(std::string_view packet) {
  if (packet.size() < NS_HFIXEDSZ || (dns_word(packet, 2) & kDnsResponse) != 0) return std::nullopt;
  DnsQuery query;
  query.id = dns_word(packet, 0);
  query.flags = dns_word(packet, 2);
  query.fault = read_sections(packet, query);
  if ((query.flags & kDnsOpcode) != 0) query.fault = DnsCode::kNotImp;
  return query;
}

DnsRecord address_record(const std::string& name, const std::string& ip) {
  return {name, ip.size() == NS_INADDRSZ ? DnsType::kA : DnsType::kAaaa, ip};
}

DnsRecord ns_record(const std::string& name, const std::string& server) {
  return {name, DnsType::kNs, dns_name(server)};
}

DnsRecord srv_record(const std::string& name, std::uint16_t priority, std::uint16_t port,
                     const std::string& target) {
  constexpr unsigned kWeight = 1;
  return {name, DnsType::kSrv, dns_words({priority, kWeight, port}) + dns_name(target)};
}

DnsRecord soa_record(const std::string& name, const std::string& server,
                     std::uint32_t negative_ttl_s) {
  std::string data = dns_name(server) + dns_name("hostmaster." + name);
  // The first four values (serial, refresh, retry and expiry) are arbitrary constants. Only
  // secondary name servers use them, and this zone has none.
  for (const std::uint32_t value : {1U, 3600U, 600U, 86400U, negative_ttl_s})
    data += dns_long(value);
  return {name, DnsType::kSoa, data};
}

std::string encode_dns_response(const DnsQuery& query, const DnsAnswer& answer,
                                DnsTransport transport) {
  const std::string edns = query.edns ? encode_edns(query, answer.code) : "";
  const std::size_t bytes_max = transport == DnsTransport::kUdp ? query.udp_bytes_max : NS_MAXMSG;
  std::string body = query.question;
  // Appends as many of the records as fit, and returns their number.
  const auto append = [&](const std::vector<DnsRecord>& records) {
    std::size_t count = 0;
    for (const DnsRecord& record : records) {
      const std::string bytes =
          (record.name == query.name ? dns_words({kPointerToQuestion}) : dns_name(record.name)) +
          dns_words({static_cast<std::size_t>(record.type), ns_c_in}) + dns_long(answer.ttl_s) +
          dns_words({record.data.size()}) + record.data;
      if (NS_HFIXEDSZ + body.size() + bytes.size() + edns.size() > bytes_max) break;
      body += bytes;
      ++count;
    }
    return count;
  };
  const std::size_t answers = append(answer.answers);
  const std::size_t authorities = append(answer.authorities);
  const bool whole = answers == answer.answers.size() && authorities == answer.authorities.size();
  const std::size_t additionals = (whole ? append(answer.additionals) : 0) + (query.edns ? 1 : 0);

  unsigned flags = query.flags & (kDnsOpcode | kDnsRecursionDesired | kDnsCheckingDisabled);
  flags |= kDnsResponse | (static_cast<unsigned>(answer.code) & 0xFU);
  if (answer.code == DnsCode::kNoError || answer.code == DnsCode::kNxDomain)
    flags |= kDnsAuthoritative;
  if (!whole && transport == DnsTransport::kUdp) flags |= kDnsTruncated;
  const unsigned questions = query.question.empty() ? 0 : 1;
  return dns_words({query.id, flags, questions, answers, authorities, additionals}) + body + edns;
}

}  // namespace azimuth
