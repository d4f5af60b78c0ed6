# cpack runs this script just before packing, to give all folders the mode 0755. Their modes would otherwise depend on
# the umask of whoever builds the package, and a strict umask would keep the service from reading its settings.
execute_process(COMMAND find "${CPACK_TEMPORARY_DIRECTORY}" -type d -exec chmod 00755 {} + COMMAND_ERROR_IS_FATAL ANY)
