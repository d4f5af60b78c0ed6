#!/bin/bash
# sysroot.sh ARCHITECTURE CPU FOLDER: a step of release.sh. Downloads this Debian suite's current packages for that
# architecture and unpacks them into FOLDER (absolute). It installs nothing and needs no root.
#   FOLDER/sysroot   headers and static libraries; BusyBox and the CAs for the image
#   FOLDER/licenses  their licences, and the exact source of each
set -euo pipefail
arch=$1 cpu=$2 folder=$3
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. tests/packages.sh

apt=$folder/apt sysroot=$folder/sysroot licenses=$folder/licenses
rm -rf "$apt/debs" "$sysroot" "$licenses"
mkdir -p "$apt/debs" "$apt/lists/partial" "$licenses"
cp -r /usr/share/common-licenses "$licenses"
cp examples/packaging/licenses.txt "$licenses/README"

# Give apt private cache and state folders, so that the machine's own stay unchanged. apt still uses this machine's
# package sources, and checks signatures as usual.
export APT_CONFIG=$apt/apt.conf
cat >"$APT_CONFIG" <<TEXT
APT::Architecture "$arch"; APT::Architectures { "$arch"; }; APT::Sandbox::User "";
Dir::Cache "$apt"; Dir::State::Lists "$apt/lists"; Dir::State::Status "/dev/null";
TEXT
apt-get -qq update || azimuth_say "some package lists could not be updated; going on with what there is"

# credit PACKAGE SOURCE=VERSION ROOT: copies the package's copyright file from the tree ROOT to the licences folder, and
# lists the source package in that folder's README.
credit() {
  cp "$3/usr/share/doc/$1/copyright" "$licenses/${2%%=*}.txt"
  echo "    $2" >>"$licenses/README"
}
# shellcheck disable=SC2016  # dpkg's own variables
names='${Package} ${source:Package}=${source:Version}\n'

# unpack HEADING PACKAGE...: downloads the packages, extracts them into the sysroot, and lists them under HEADING in the
# README of the licences folder.
unpack() {
  printf '\n%s\n\n' "$1" >>"$licenses/README"
  # shellcheck disable=SC2046  # a list of words
  set -- $(azimuth_choose "${@:2}")
  (cd "$apt/debs" && apt-get -qq download "$@") ||
    azimuth_die "apt-get could not download for $arch: $* (is the network there, and are /etc/apt's sources right?)"
  for package in "$@"; do
    dpkg-deb --extract "$apt/debs/$package"_*.deb "$sysroot"
    read -r _ source < <(dpkg-deb --show --showformat "$names" "$apt/debs/$package"_*.deb)
    credit "$package" "$source" "$sysroot"
  done
}

# shellcheck disable=SC2086  # lists of words
unpack "Compiled or linked into azimuth for $arch:" libc6-dev linux-libc-dev zlib1g-dev \
  $AZIMUTH_LINKED_PACKAGES $AZIMUTH_HEADER_PACKAGES
# libstdc++ and libgcc come with the installed compiler, so their licence is taken from this machine's package.
owner=$(dpkg-query --search "$(realpath "$("$cpu-linux-gnu-g++" -print-file-name=libstdc++.a)")")
read -r package source < <(dpkg-query --show --showformat "$names" "${owner%%: *}")
credit "$package" "$source" ""
unpack "Only in the image, beside azimuth:" busybox-static ca-certificates

# Delete the shared libraries, so that CMake picks the static ones. Debian 12 names the static libuv libuv_a.a, so that
# file needs a link with the usual name.
libraries=$sysroot/usr/lib/$cpu-linux-gnu
find "$libraries" -name '*.so' -delete
[ -e "$libraries/libuv.a" ] || ln -s libuv_a.a "$libraries/libuv.a"
