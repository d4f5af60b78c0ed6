#!/bin/sh
# base_root.sh [SUITE]: makes (once) a tar of a bare Debian root file system and prints its path. SUITE is
# bookworm, trixie or forky; this machine's by default. The tar is kept outside the repository: in
# AZIMUTH_CACHE, or ~/.cache/azimuth. Needs root and debootstrap; exits 77 where it cannot.
set -eu

# shellcheck source=tests/packages.sh
. "$(dirname "$0")/../packages.sh"

own_suite=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
[ $# -gt 0 ] || grep -qx ID=debian /etc/os-release || azimuth_skip "this machine does not run Debian"
suite=${1:-$own_suite}

cache=$(azimuth_cache)
tar=$cache/$suite-$(dpkg --print-architecture 2>/dev/null || uname -m).tar
mkdir -p "$cache" || azimuth_skip "$cache cannot be made"
exec 9>"$tar.lock" # tests that begin at once
flock 9
if [ -s "$tar" ]; then
  printf '%s\n' "$tar"
  exit 0
fi

[ "$(id -u)" -eq 0 ] || azimuth_skip "making a root file system takes root"
command -v debootstrap >/dev/null 2>&1 || azimuth_skip "debootstrap is not installed (apt-get install debootstrap)"

work=$(mktemp -d "$cache/base.XXXXXX")
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

# The host's own mirror, so that a machine that reaches only that one can do it too.
mirror=$(apt-get update --print-uris | sed -n "s|^'\(http.*/debian\)/dists/$own_suite/InRelease'.*|\1|p" | head -n 1)
printf 'making a %s root file system (once)\n' "$suite" >&2
# Every suite is made by the script of sid, and debootstrap may be older than the suite's name.
debootstrap --variant=minbase "$suite" "$work/root" "$mirror" sid >"$work/log" 2>&1 || {
  tail -n 5 "$work/log" >&2
  azimuth_skip "debootstrap could not make a $suite root (no network?)"
}
rm -rf "$work/root/var/cache/apt/archives"/*.deb "$work/root/var/lib/apt/lists"/*
tar -C "$work/root" -cf "$work/tar" .
mv "$work/tar" "$tar"
printf '%s\n' "$tar"
