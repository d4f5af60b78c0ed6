# shellcheck shell=bash
# Downloads packages from another Debian suite, for tests/servers.sh and tests/packaging/tools.sh. Read with `.` by bash.
# Nothing is installed and no root is needed: apt gets folders of its own, and checks signatures as usual.

# The mirrors that this machine's apt has Debian from (others among them have no such suite, or not Debian's key).
suite_sources() {
  apt-get update --print-uris | sed -n "s|^'\(.*\)/dists/[a-z]*/InRelease'.*|\1|p" | sort -u |
    sed "s|.*|deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] & $1 main|"
}

# suite_unpack SUITE FOLDER APT-ARGUMENTS...: replaces FOLDER (absolute) by the files of what apt-get downloads.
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
