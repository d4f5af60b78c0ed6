#!/bin/sh
# systemd_root.sh: prints the folder of a Debian root file system that boots systemd, and creates it on first use. It
# has this machine's Debian suite, redis-server, and the programs that the manual's checklist uses. The script needs
# root, and exits with 77 (skipped) if it cannot create the file system.
set -eu
here=$(dirname "$0")

# shellcheck source=tests/packages.sh
. "$here/../packages.sh"

packages="systemd systemd-sysv dbus sudo cron procps nftables openssl redis-server liburing2 libuv1 libhttp-parser2.9"
packages="$packages ^libhiredis[0-9.]+\$"
tar=$("$here/base_root.sh")
root=${tar%.tar}-systemd-$(printf %s "$packages" | cksum | cut -d ' ' -f 1)
exec 9>"$root.lock"
flock 9
if [ ! -d "$root" ]; then
  trap 'rm -rf "$root.new"' EXIT
  rm -rf "$root.new"
  mkdir "$root.new"
  tar -C "$root.new" -xf "$tar"
  "$here/lend_network.sh" "$root.new"
  # This policy-rc.d keeps the packages from starting their services, which would run on the real machine.
  printf '#!/bin/sh\nexit 101\n' >"$root.new/usr/sbin/policy-rc.d"
  chmod +x "$root.new/usr/sbin/policy-rc.d"
  DEBIAN_FRONTEND=noninteractive chroot "$root.new" sh -efc "apt-get -qq update --error-on=any
    apt-get -qq -o Dpkg::Options::=--force-unsafe-io --no-install-recommends install $packages
    apt-get clean" >"$root.log" 2>&1 </dev/null || {
    tail -n 5 "$root.log" >&2
    azimuth_skip "systemd could not be installed (no network?)"
  }
  rm -f "$root.new/usr/sbin/policy-rc.d" "$root.new/var/lib/dbus/machine-id" "$root.log"
  : >"$root.new/etc/machine-id"
  : >"$root.new/etc/resolv.conf"
  for unit in console-getty.service getty-static.service apt-daily.timer apt-daily-upgrade.timer fstrim.timer \
    e2scrub_all.timer e2scrub_reap.service; do
    ln -sf /dev/null "$root.new/etc/systemd/system/$unit"
  done
  mv "$root.new" "$root"
fi
printf '%s\n' "$root"
