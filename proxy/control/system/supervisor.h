// A word to the service manager that started this process, if it waits for one (systemd's
// Type=notify): `systemctl start` then fails where azimuth does. Main thread.
#pragma once

namespace azimuth {

// Clients can connect. Without a NOTIFY_SOCKET in the environment nothing happens.
void tell_supervisor_ready();

}  // namespace azimuth
