// Who asks the admin listener: admin.password in HTTP's Authorization header, and where a request
// comes from. Pure.
#pragma once

#include <string>
#include <string_view>

#include "conf/settings.h"
#include "proxy/peer/cluster_key.h"

namespace azimuth {

// Whether the header's value holds `password`: as Basic with any user name, or as Bearer. How long
// this takes does not depend on how much of the password is right.
bool proves_password(std::string_view authorization, std::string_view password);

// A value for that header.
std::string basic_authorization(std::string_view password);

// What stands for the password under admin.protect_operations. It tells nothing of the key.
std::string operations_password(const ClusterKeys& keys);

// Whether admin.hosts lets a request with this Host header in. No browser sends an empty one.
bool is_known_host(const AdminSettings& admin, std::string_view host);

// Whether a request from `peer` with this Host header was made on this machine and for it. Another
// host name may be that of a reverse proxy, or of a web site that resolves to 127.0.0.1.
bool is_local_request(std::string_view peer, std::string_view host);

}  // namespace azimuth
