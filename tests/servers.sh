#!/usr/bin/env bash
# Other servers for the tests, from Debian's other suites: unpacked beside each other, each with its own libraries.
set -euo pipefail
shopt -s nullglob

usage() {
  cat <<'TEXT'
usage: tests/servers.sh NAME...

NAME: redis-6.0, redis-8.0, valkey-8.1 or valkey-9. Prints a folder for each, whose `redis-server` it is.
TEXT
}

cd "$(dirname "${BASH_SOURCE[0]}")/.."
. tests/packages.sh
. tests/debian_suite.sh

suite_of() {
  case $1 in
    redis-6.0) echo bullseye ;;
    redis-8.0 | valkey-8.1) echo trixie ;;
    valkey-9) echo forky ;;
    *) usage >&2; exit 2 ;;
  esac
}

unpack() {
  local suite=$2 package=${1%-*}-server folder=$PWD/build/servers/$1 loader
  suite_unpack "$suite" "$folder" install -y --no-install-recommends --download-only "$package" ||
    azimuth_die "no $package from Debian's $suite"
  loader=$(echo "$folder"/{usr/,}lib/*-linux-gnu/ld-linux-*.so.?)
  cat >"$folder/redis-server" <<TEXT
#!/bin/sh
exec $loader --library-path $(echo "$folder"/{usr/,}lib/*-linux-gnu | tr ' ' :) $folder/usr/bin/$package "\$@"
TEXT
  chmod +x "$folder/redis-server"
}

[ $# -gt 0 ] || set -- --help
mkdir -p build/servers
for name in "$@"; do
  suite=$(suite_of "$name")
  folder=$PWD/build/servers/$name
  ( # tests that begin at once
    flock 9
    "$folder/redis-server" --version >/dev/null 2>&1 || unpack "$name" "$suite"
  ) 9>"build/servers/$name.lock"
  version=$("$folder/redis-server" --version)
  case $version in
    *" v=${name#*-}."*) echo "$folder" ;;
    *) azimuth_die "Debian's $suite has another one than $name by now: $version" ;;
  esac
done
