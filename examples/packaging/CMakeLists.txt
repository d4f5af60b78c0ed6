# Lists the files that `cmake --install` installs besides the binary, and configures the Debian package for `cpack`.
configure_file(generated_files.cmake.in generated_files.cmake @ONLY)
install(CODE "set(azimuth_binary [[$<TARGET_FILE:azimuth>]])" COMPONENT azimuth)
install(SCRIPT ${CMAKE_CURRENT_BINARY_DIR}/generated_files.cmake COMPONENT azimuth)
install(FILES completion.bash RENAME azimuth DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions
        COMPONENT azimuth)
install(FILES ${PROJECT_SOURCE_DIR}/LICENSE RENAME copyright TYPE DOC COMPONENT azimuth)
install(FILES azimuth.toml ../cluster.toml DESTINATION ${CMAKE_INSTALL_DOCDIR}/examples COMPONENT azimuth)
if(AZIMUTH_LICENSES)  # These are the licences of the libraries in the static binary; see release.sh.
  install(DIRECTORY ${AZIMUTH_LICENSES} TYPE DOC COMPONENT azimuth)
endif()
# postinst copies these sample settings to /etc/azimuth at the first install. The file is deliberately not a dpkg
# conffile, because `azimuth init` and `azimuth join` rewrite it. With a conffile, dpkg would ask at an upgrade which
# version to keep, and could overwrite a member's settings with the sample.
install(FILES azimuth.toml DESTINATION ${CMAKE_INSTALL_DATADIR}/azimuth COMPONENT settings EXCLUDE_FROM_ALL)
install(DIRECTORY DESTINATION /etc/azimuth COMPONENT settings EXCLUDE_FROM_ALL)

set(CPACK_GENERATOR DEB)
set(CPACK_VERBATIM_VARIABLES ON)
set(CPACK_PACKAGE_CONTACT "The Azimuth authors" CACHE STRING "the package's maintainer: Name <address>")
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "proxy that makes stock Redis and Valkey highly available")
set(CPACK_PACKAGE_DESCRIPTION "Azimuth runs beside each redis-server, or beside an application. Its nodes
elect a primary, fail over, and answer reads at a nearby replica.")
set(CPACK_PACKAGE_DIRECTORY ${PROJECT_BINARY_DIR})
# Install through DESTDIR, so that the systemd unit refers to /usr/bin and not to cpack's staging folder.
set(CPACK_SET_DESTDIR ON)
set(CPACK_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_PRE_BUILD_SCRIPTS ${CMAKE_CURRENT_SOURCE_DIR}/debian/folder_modes.cmake)
set(CPACK_COMPONENTS_ALL azimuth settings)
set(CPACK_COMPONENTS_GROUPING ALL_COMPONENTS_IN_ONE)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION database)
if(NOT AZIMUTH_STATIC)
  set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
endif()
# passwd provides useradd for postinst. procps provides /bin/kill, which `systemctl reload` runs.
set(CPACK_DEBIAN_PACKAGE_DEPENDS "passwd, procps")
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS ca-certificates)
set(CPACK_DEBIAN_PACKAGE_SUGGESTS "redis-server | valkey-server, bash-completion")
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA postinst prerm postrm)
list(TRANSFORM CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/debian/)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
include(CPack)
