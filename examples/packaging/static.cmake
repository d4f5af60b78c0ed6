# This is the toolchain file for a static binary. release.sh passes AZIMUTH_CPU (x86_64 or aarch64) and CMAKE_SYSROOT, a
# folder of unpacked Debian packages. Even the host's own architecture is built as a cross build, so that the libraries
# installed on the host are never linked in.
set(CMAKE_TRY_COMPILE_PLATFORM_VARIABLES AZIMUTH_CPU)
set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_SYSTEM_PROCESSOR ${AZIMUTH_CPU})
set(CMAKE_LIBRARY_ARCHITECTURE ${AZIMUTH_CPU}-linux-gnu)
set(CMAKE_CXX_COMPILER ${AZIMUTH_CPU}-linux-gnu-g++)
# An emulator is needed because the install step runs the new binary with --help to generate the man page.
set(CMAKE_CROSSCOMPILING_EMULATOR qemu-${AZIMUTH_CPU})
set(AZIMUTH_STATIC ON)

set(sysroot_libraries ${CMAKE_SYSROOT}/usr/lib/${CMAKE_LIBRARY_ARCHITECTURE})
set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
set(CMAKE_FIND_ROOT_PATH_MODE_INCLUDE ONLY)
set(CMAKE_FIND_ROOT_PATH_MODE_LIBRARY ONLY)
set(CMAKE_FIND_ROOT_PATH_MODE_PACKAGE ONLY)
set(ENV{PKG_CONFIG_SYSROOT_DIR} ${CMAKE_SYSROOT})
set(ENV{PKG_CONFIG_LIBDIR} ${sysroot_libraries}/pkgconfig:${CMAKE_SYSROOT}/usr/share/pkgconfig)
set(ENV{PKG_CONFIG_PATH} "")

cmake_path(SET repository NORMALIZE ${CMAKE_CURRENT_LIST_DIR}/../..)
set(CMAKE_CXX_FLAGS_INIT "-DAZIMUTH_STATIC -ffile-prefix-map=\"${repository}\"=")
# -B selects the sysroot's glibc. A cross compiler would otherwise use its own copy, which gets no security updates.
set(CMAKE_EXE_LINKER_FLAGS_INIT "-static-pie -B\"${sysroot_libraries}\" -Wl,--gc-sections")
# From Debian 13 on, libcrypto.a depends on zlib and zstd.
set(CMAKE_CXX_STANDARD_LIBRARIES_INIT "-lz -lzstd")
