#!/usr/bin/env bash
# Builds the binary of an earlier release from git history, for the upgrade tests.
set -euo pipefail

LAST_RELEASE=cb3bea99f17d1d915cc0aad0f4081479af326efc # 0.6.0

usage() {
  cat <<'TEXT'
usage: tests/earlier_release.sh COMMIT|last

Builds that commit's binary, once for all clones, and prints its path: in AZIMUTH_CACHE, or ~/.cache/azimuth.
The binary is not optimised, so do not measure its speed.
Exits 77 if it needs git's history and lacks it, as in a shallow clone.
With AZIMUTH_TEST_STRICT=1, as in the checks, that is an error.
TEXT
}

cd "$(dirname "${BASH_SOURCE[0]}")/.."
. tests/packages.sh

# Compile without optimisation to save time. The upgrade tests depend only on the release's protocol and file formats,
# not on its speed.
options=(-DAZIMUTH_TESTS=OFF -DCMAKE_BUILD_TYPE=None "-DCMAKE_CXX_FLAGS=-O0 -DNDEBUG -w" -DCMAKE_EXE_LINKER_FLAGS=-s)

no_history() { azimuth_skip_unless_strict "$1 is built from git history, and $2"; }

# Prints the commit's full hash.
find_in_history() {
  azimuth_has git || no_history "$1" "there is no git on the PATH"
  [ -e .git ] || no_history "$1" "this is not a git clone"
  git rev-parse --quiet --verify "$1^{commit}" && return
  [ "$(git rev-parse --is-shallow-repository)" != true ] || no_history "$1" "this clone is shallow: run git fetch --unshallow"
  azimuth_die "there is no commit $1"
}

build() {
  local source=$folder/source log=$folder/build.log
  find_in_history "$commit" >/dev/null
  azimuth_install "$AZIMUTH_GCC" "$AZIMUTH_CMAKE" >&2
  azimuth_say "building $commit, which takes a few minutes" >&2
  rm -rf "$folder"
  mkdir -p "$source"
  git archive "$commit" | tar -x -C "$source"
  (cd "$source" && cmake --preset release "${options[@]}" && cmake --build --preset release --target azimuth) \
    >"$log" 2>&1 || { tail -n 20 "$log" >&2; azimuth_die "$commit does not build: see $log"; }
  mv "$source/build/release/azimuth" "$folder/azimuth"
  rm -rf "$source"
}

case $#:${1-} in
  1:last) commit=$LAST_RELEASE ;;
  1:[!-]*) commit=$(find_in_history "$1") ;;
  *) usage >&2; exit 2 ;;
esac

releases=$(azimuth_cache)/releases
folder=$releases/$commit-$(echo "${options[@]}" | sha256sum | cut -c -8)
mkdir -p "$releases"
( # The lock serialises tests that start at the same time.
  flock 9
  "$folder/azimuth" --version >/dev/null 2>&1 || build
  touch "$folder"
) 9>"$folder.lock"
# Remove the cached releases that have not been used for 90 days.
find "$releases" -mindepth 1 -maxdepth 1 -mtime +90 -exec rm -rf {} +
echo "$folder/azimuth"
