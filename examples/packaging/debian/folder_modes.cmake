# Runs before cpack packs. Folders would otherwise get the builder's umask, and the service could not read its settings.
execute_process(COMMAND find "${CPACK_TEMPORARY_DIRECTORY}" -type d -exec chmod 00755 {} + COMMAND_ERROR_IS_FATAL ANY)
