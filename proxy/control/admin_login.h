// admin.password in HTTP's Authorization header. Pure.
#pragma once

#include <string>
#include <string_view>

namespace azimuth {

// Whether the header's value holds `password`: as Basic with any user name, or as Bearer. How long
// this takes does not depend on how much of the password is right.
bool proves_password(std::string_view authorization, std::string_view password);

// A value for that header.
std::string basic_authorization(std::string_view password);

}  // namespace azimuth
