#!/bin/bash
# Makes everything that a release hands out, for amd64 and arm64. README.md describes the files.
set -euo pipefail
umask 022

usage() {
  cat <<'TEXT'
usage: examples/packaging/release.sh DIR

Runs on Debian 14 (forky) or later, on amd64, which has GCC 16 for both architectures. Installs what is missing (as root
or with sudo), compiles in build/static, and leaves archives, Debian packages, an image, the licences and SHA256SUMS in DIR.
On an older Debian, run it in a new root file system:

  sudo tests/packaging/fresh_machine.sh --suite forky --share DIR examples/packaging/release.sh /mnt
TEXT
}

case $#:${1:-} in
  1:-h | 1:--help) usage; exit 0 ;;
  1:[!-]*) ;;
  *) usage >&2; exit 2 ;;
esac
out=$(realpath -m "$1")
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
here=$PWD/examples/packaging
. tests/packages.sh

if ! grep -qx ID=debian /etc/os-release || grep -qE '^VERSION_ID="1[0-3]"' /etc/os-release || [ "$(uname -m)" != x86_64 ]; then
  azimuth_die "a release is made on Debian 14 (forky) for amd64: see --help. For a package for this system, run examples/packaging/build_deb.sh"
fi
mkdir -p "$out" 2>/dev/null || true
[[ -d $out && -w $out ]] || azimuth_die "cannot write to $out; name another folder"
# shellcheck disable=SC2086  # a list of words
azimuth_install $AZIMUTH_RELEASE_PACKAGES

version=$(sed -n 's/^project(azimuth VERSION \([^ ]*\).*/\1/p' CMakeLists.txt)
work=$PWD/build/static
# The finished files collect here and move to DIR at the very end, so that a failure leaves no partial release there.
made=$work/made
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH

# archive FOLDER NAME: writes NAME.tar.gz from FOLDER.
archive() {
  tar -C "$1" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" \
    --transform="s|^\.|$2|" -cf - . | gzip -9n >"$made/$2.tar.gz"
}

# release ARCHITECTURE CPU: builds one architecture's tar archive and Debian package, and the files that image.sh needs.
release() {
  local arch=$1 cpu=$2 folder=$work/$1
  azimuth_say "$arch: fetching the libraries"
  "$here/sysroot.sh" "$arch" "$cpu" "$folder"
  # Rebuild from scratch if the list of library versions in licenses/README has changed. Ninja would not notice an
  # updated library by itself, because unpacked files keep the old timestamps from their package.
  cmp -s "$folder/licenses/README" "$folder/build/built-from" || rm -rf "$folder/build"

  azimuth_say "$arch: compiling (the linker's warnings about glibc's shared libraries do not apply)"
  cmake -G Ninja -S . -B "$folder/build" --log-level=WARNING -DCMAKE_TOOLCHAIN_FILE="$here/static.cmake" \
    -DCMAKE_SYSROOT="$folder/sysroot" -DAZIMUTH_CPU="$cpu" -DAZIMUTH_LICENSES="$folder/licenses" \
    -DCPACK_DEBIAN_PACKAGE_ARCHITECTURE="$arch"
  cp "$folder/licenses/README" "$folder/build/built-from"
  cmake --build "$folder/build" --target azimuth

  azimuth_say "$arch: packing"
  rm -rf "$folder/installed"
  DESTDIR=$folder/installed cmake --install "$folder/build" --strip >/dev/null
  archive "$folder/installed/usr/local" "azimuth-$version-linux-$arch"
  cpack --config "$folder/build/CPackConfig.cmake" >/dev/null
  mv "$folder/build/azimuth_${version}_$arch.deb" "$made"
  cp -r "$folder/licenses" "$work/licenses/$arch"
}

rm -rf "$made" "$work/licenses"
mkdir -p "$made" "$work/licenses"
release amd64 x86_64
release arm64 aarch64
"$here/image.sh" "$version" "$work" >"$made/azimuth-$version-image.tar"
cp LICENSE "$work/licenses"
archive "$work/licenses" "azimuth-$version-licenses"

cd "$made"
sha256sum azimuth* >SHA256SUMS
azimuth_say "in $out:"
du -h -- *
mv -- * "$out"
