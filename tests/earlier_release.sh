#!/usr/bin/env bash
# An earlier release's binary for the upgrade tests, built from git history.
set -euo pipefail

LAST_RELEASE=f9634793 # 0.3.0

usage() {
  cat <<'TEXT'
usage: tests/earlier_release.sh COMMIT|last

Builds that commit's release binary into build/releases, once, and prints its path.
Without git or without the history, as in a shallow clone, the exit code is 77.
TEXT
}

cd "$(dirname "${BASH_SOURCE[0]}")/.."
. tests/packages.sh

no_history() { azimuth_skip "$name is built from git history, and $1"; }

build() {
  local source=$folder/source log=$folder/build.log
  azimuth_say "building $name, which takes a few minutes" >&2
  rm -rf "$folder"
  mkdir -p "$source"
  git archive "$commit" | tar -x -C "$source"
  (cd "$source" && cmake --preset release -DAZIMUTH_TESTS=OFF && cmake --build --preset release --target azimuth) \
    >"$log" 2>&1 || { tail -n 20 "$log" >&2; azimuth_die "$name does not build: see $log"; }
  mv "$source/build/release/azimuth" "$folder/azimuth"
  rm -rf "$source"
}

case $#:${1-} in
  1:last) name=$LAST_RELEASE ;;
  1:[!-]*) name=$1 ;;
  *) usage >&2; exit 2 ;;
esac
azimuth_has git || no_history "there is no git on the PATH"
[ -e .git ] || no_history "this is not a git clone"
shallow=$(git rev-parse --is-shallow-repository)
if ! commit=$(git rev-parse --quiet --verify "$name^{commit}"); then
  [ "$shallow" = false ] || no_history "this clone is shallow: run git fetch --unshallow"
  azimuth_die "there is no commit $name"
fi

folder=$PWD/build/releases/$commit
mkdir -p build/releases
( # tests that begin at once
  flock 9
  "$folder/azimuth" --version >/dev/null 2>&1 || build
) 9>"$folder.lock"
echo "$folder/azimuth"
