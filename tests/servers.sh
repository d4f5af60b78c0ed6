#!/usr/bin/env bash
# Downloads other versions of Redis and Valkey for the tests, from Debian's other suites or from conda-forge. Each
# version gets its own folder under build/servers, together with the libraries that it needs.
set -euo pipefail
shopt -s nullglob

usage() {
  cat <<'TEXT'
usage: tests/servers.sh NAME...

NAME: redis-6.0, redis-8.0, redis-8.8, valkey-8.1 or valkey-9. Prints a folder for each, whose `redis-server` it is.
Exits 77 where a server cannot be had: without a mirror, or for Redis 8.8 without micromamba.
With AZIMUTH_TEST_STRICT=1, as in the checks, that is an error.
TEXT
}

cd "$(dirname "${BASH_SOURCE[0]}")/.."
. tests/packages.sh
. tests/debian_suite.sh

source_of() {
  case $1 in
    redis-6.0) echo bullseye ;;
    redis-8.0 | valkey-8.1) echo trixie ;;
    valkey-9) echo forky ;;
    redis-8.8) echo conda-forge ;;
    *) usage >&2; exit 2 ;;
  esac
}

from_debian() {
  local suite=$2 package=${1%-*}-server folder=$PWD/build/servers/$1 loader
  suite_unpack "$suite" "$folder" install -y --no-install-recommends --download-only "$package" ||
    azimuth_skip_unless_strict "no mirror has $package of Debian's $suite"
  loader=$(echo "$folder"/{usr/,}lib/*-linux-gnu/ld-linux-*.so.?)
  cat >"$folder/redis-server" <<TEXT
#!/bin/sh
exec $loader --library-path $(echo "$folder"/{usr/,}lib/*-linux-gnu | tr ' ' :) $folder/usr/bin/$package "\$@"
TEXT
  chmod +x "$folder/redis-server"
}

from_conda_forge() {
  local folder=$PWD/build/servers/$1 package=${1%-*}-server==${1#*-}.0
  azimuth_has micromamba || azimuth_skip_unless_strict "$1 comes from conda-forge, and there is no micromamba on the PATH"
  rm -rf "$folder"
  micromamba create --quiet --yes --prefix "$folder" --override-channels --channel conda-forge "$package" >&2 ||
    azimuth_skip_unless_strict "conda-forge does not give $package"
  ln -s bin/redis-server "$folder/redis-server"
}

fetch() {
  if [ "$2" = conda-forge ]; then from_conda_forge "$1"; else from_debian "$1" "$2"; fi
}

[ $# -gt 0 ] || set -- --help
mkdir -p build/servers
for name in "$@"; do
  source=$(source_of "$name")
  folder=$PWD/build/servers/$name
  ( # The lock serialises tests that start at the same time.
    flock 9
    "$folder/redis-server" --version >/dev/null 2>&1 || fetch "$name" "$source"
  ) 9>"build/servers/$name.lock"
  version=$("$folder/redis-server" --version)
  case $version in
    *" v=${name#*-}."*) echo "$folder" ;;
    *) azimuth_die "$source has another one than $name by now: $version" ;;
  esac
done
