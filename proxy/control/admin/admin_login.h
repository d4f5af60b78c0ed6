// Authenticates requests to the admin listener. Checks the password in the Authorization header,
// the Host header and the client's address. The functions are pure.
#pragma once

#include <string>
#include <string_view>

#include "conf/settings.h"
#include "proxy/peer/cluster_key.h"

namespace azimuth {

// Whether the Authorization header holds `password`, either as Basic with any user name or as
// Bearer. The comparison takes constant time.
bool proves_password(std::string_view authorization, std::string_view password);

// Returns an Authorization header value that carries `password` as Basic authentication.
std::string basic_authorization(std::string_view password);

// Derives the password that admin.protect_operations requires from the cluster key. The key cannot
// be recovered from the result.
std::string operations_password(const ClusterKeys& keys);

// Whether admin.hosts allows a request with this Host header. An empty header is allowed, because
// the check guards against browsers, which always send one.
bool is_known_host(const AdminSettings& admin, std::string_view host);

// Whether the request comes from this machine (`peer`) and its Host header names loopback. A local
// request with any other Host may come through a reverse proxy, or from a web site whose name
// resolves to 127.0.0.1.
bool is_local_request(std::string_view peer, std::string_view host);

}  // namespace azimuth
