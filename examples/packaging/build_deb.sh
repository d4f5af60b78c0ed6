#!/bin/sh
# Builds build/release/azimuth_VERSION_ARCH.deb. It first installs any missing build tools, so it works on a bare
# Debian.
set -eu
cd "$(dirname "$0")/../.."
. tests/packages.sh

# shellcheck disable=SC2086  # lists of words
azimuth_install $AZIMUTH_BUILD_PACKAGES $AZIMUTH_CPACK_PACKAGES
azimuth_configure release
cmake --build --preset release --target azimuth
cpack --config build/release/CPackConfig.cmake
