// Gives a new member's TLS listeners the certificate that --tls-cert and --tls-key name.
//
// Invariant: the given files are only read. The node reads them in place if it may, so that it sees
// their renewals. Otherwise it reads copies, which Files::write() makes. Errors are thrown as
// Refusal. Owned by the main thread.
#pragma once

#include <string>

#include "conf/settings.h"
#include "proxy/setup/home.h"

namespace azimuth::setup {

// Both are empty, or both are paths as the operator typed them.
struct CertificateOptions {
  std::string chain, key;
};

// Returns the lines that make a listener use TLS with these files.
std::string tls_lines(const std::string& chain, const std::string& key);
// Sets plan.certificate, and makes those of plan.listeners that have TLS use it. Does nothing
// without the options. Throws if a file is faulty, or if no listener has TLS.
void adopt_certificate(const CertificateOptions& options, const Home& home, Plan& plan);
// Returns `parsed`, the settings of `plan`, with the given files in place of their copies, which do
// not exist yet.
SettingsResult with_given_certificate(SettingsResult parsed, const Plan& plan);
// Prints how to renew the certificate, and warns if it does not name the member.
void report_certificate(const Plan& plan, const Settings& settings);

}  // namespace azimuth::setup
