// Authenticates requests to the admin listener. Checks the password in the Authorization header,
// the Host header and the client's address. The functions are pure.
#pragma once

#include <string>
#include <string_view>

#include "conf/settings.h"
#include "proxy/peer/cluster_key.h"

namespace azimuth {

// Returns whether the Authorization header holds `password`. Both the Basic scheme, with any user
// name, and the Bearer scheme are accepted. The comparison takes constant time.
bool proves_password(std::string_view authorization, std::string_view password);

// Returns an Authorization header value that carries `password` as Basic authentication.
std::string basic_authorization(std::string_view password);

// Derives a password from the cluster key. If admin.protect_operations is set, operations such as a
// switchover require this password. The key cannot be recovered from the password.
std::string operations_password(const ClusterKeys& keys);

// Whether admin.hosts allows a request with this Host header. An empty header is allowed, because
// the check guards against browsers, which always send one.
bool is_known_host(const AdminSettings& admin, std::string_view host);

// Returns true if the client's address `peer` is on this machine and the Host header also names a
// loopback address. The client's address alone is not enough, because a reverse proxy also connects
// locally. So does a browser if a foreign web site's name resolves to 127.0.0.1.
bool is_local_request(std::string_view peer, std::string_view host);

}  // namespace azimuth
