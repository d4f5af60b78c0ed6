# shellcheck shell=bash
# These bash functions download packages from another Debian suite. Scripts such as tests/servers.sh source this file.
# Nothing is installed and no root is needed, because apt works in temporary folders. It checks signatures as usual.

# suite_sources SUITE: prints a sources.list line for SUITE at each repository that this machine's apt uses. A
# repository that is not a Debian mirror does no harm: apt rejects it, because it lacks the suite or Debian's signature.
# A SUITE such as archived/bullseye is one that has left the mirrors for Debian's archive. Its key may have been retired.
suite_sources() {
  if [[ $1 = archived/* ]]; then
    local keys=/usr/share/keyrings/debian-archive
    echo "deb [signed-by=$keys-keyring.gpg,$keys-removed-keys.gpg] http://archive.debian.org/debian ${1#*/} main"
    return
  fi
  apt-get update --print-uris | sed -n "s|^'\(.*\)/dists/[a-z]*/InRelease'.*|\1|p" | sort -u |
    sed "s|.*|deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] & $1 main|"
}

# suite_unpack SUITE FOLDER APT-ARGUMENTS...: runs apt-get with these arguments against SUITE, and extracts the
# downloaded packages into FOLDER. FOLDER must be an absolute path, and its old contents are deleted.
suite_unpack() (
  suite=$1 folder=$2 own=$(mktemp -d)
  trap 'rm -rf "$own"' EXIT
  mkdir -p "$own/lists/partial" "$own/cache/archives/partial"
  touch "$own/status"
  suite_sources "$suite" >"$own/sources.list"
  apt=(apt-get -q -o Dir::Etc::SourceList="$own/sources.list" -o Dir::Etc::SourceParts=- -o Dir::Cache="$own/cache"
    -o Dir::State::Lists="$own/lists" -o Dir::State::Status="$own/status" -o APT::Sandbox::User=)
  cd "$own/cache/archives" || exit
  # A failed update is ignored, because the failing source may not be needed. Only the download must succeed.
  { "${apt[@]}" update || true; "${apt[@]}" "${@:3}"; } >"$own/log" 2>&1 || { tail -n 20 "$own/log" >&2; exit 1; }
  rm -rf "$folder"
  for deb in *.deb; do dpkg -x "$deb" "$folder" || exit; done
)
