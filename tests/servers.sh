#!/usr/bin/env bash
# Downloads other versions of Redis and Valkey for the tests, from Debian's other suites or from conda-forge. Each
# version gets its own folder under build/servers, together with the libraries that it needs.
set -euo pipefail
shopt -s nullglob

usage() {
  cat <<'TEXT'
usage: tests/servers.sh NAME...

NAME: redis-6.0, redis-8.0, redis-8.8, valkey-8.1 or valkey-9. Prints a folder for each, whose `redis-server` it is.
Each NAME stands for pinned versions. Exits 77 where none of them can be had: without a mirror, or without micromamba
for one from conda-forge.
With AZIMUTH_TEST_STRICT=1, as in the checks, that is an error.
TEXT
}

cd "$(dirname "${BASH_SOURCE[0]}")/.."
. tests/packages.sh
. tests/debian_suite.sh

# Prints the builds that may stand for a name, as SOURCE=VERSION. They are tried in this order, and any other version is
# refused, so that a new release of a server cannot change what the checks test. The second build serves once the first
# is gone: Debian's testing moves on, and an old suite leaves the mirrors. A stable suite keeps only its latest
# security fix, so its version ends at the minor release.
builds_of() {
  case $1 in
    redis-6.0) echo bullseye=6.0.16 archived/bullseye=6.0.16 ;;
    redis-8.0) echo trixie=8.0 ;;
    redis-8.8) echo conda-forge=8.8.0 ;;
    valkey-8.1) echo trixie=8.1 ;;
    valkey-9) echo forky=9.1.2 conda-forge=9.1.0 ;;
    *) usage >&2; exit 2 ;;
  esac
}

# from_debian PACKAGE SUITE FOLDER
from_debian() {
  local package=$1 folder=$3 loader
  suite_unpack "$2" "$folder" install -y --no-install-recommends --download-only "$package" || return
  loader=$(echo "$folder"/{usr/,}lib/*-linux-gnu/ld-linux-*.so.?)
  cat >"$folder/redis-server" <<TEXT
#!/bin/sh
exec $loader --library-path $(echo "$folder"/{usr/,}lib/*-linux-gnu | tr ' ' :) $folder/usr/bin/$package "\$@"
TEXT
  chmod +x "$folder/redis-server"
}

# from_conda_forge PACKAGE VERSION FOLDER
from_conda_forge() {
  azimuth_has micromamba || { echo "conda-forge takes micromamba, which is not on the PATH" >&2; return 1; }
  rm -rf "$3"
  micromamba create --quiet --yes --prefix "$3" --override-channels --channel conda-forge "$1==$2" >&2 || return
  ln -s "bin/$1" "$3/redis-server"
}

# is_pinned FOLDER BUILD...: whether the server in FOLDER runs, and has the version of one of the builds.
is_pinned() {
  local said build
  said=$("$1/redis-server" --version 2>/dev/null) || return
  for build in "${@:2}"; do
    [[ $said != *" v=${build#*=}"[\ .]* ]] || return 0
  done
  return 1
}

# fetch NAME FOLDER BUILD...
fetch() {
  local package=${1%-*}-server folder=$2 build
  for build in "${@:3}"; do
    case $build in
      conda-forge=*) from_conda_forge "$package" "${build#*=}" "$folder" || continue ;;
      *) from_debian "$package" "${build%=*}" "$folder" || continue ;;
    esac
    if is_pinned "$folder" "$build"; then return; fi
    echo "${build%=*} has another version by now: $("$folder/redis-server" --version)" >&2
  done
  azimuth_skip_unless_strict "$1 cannot be had as any of these: ${*:3}"
}

[ $# -gt 0 ] || set -- --help
mkdir -p build/servers
for name in "$@"; do
  listed=$(builds_of "$name")
  read -ra builds <<<"$listed"
  folder=$PWD/build/servers/$name
  ( # The lock serialises tests that start at the same time.
    flock 9
    is_pinned "$folder" "${builds[@]}" || fetch "$name" "$folder" "${builds[@]}"
  ) 9>"build/servers/$name.lock"
  echo "$folder"
done
