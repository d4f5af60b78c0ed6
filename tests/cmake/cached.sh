#!/bin/sh
# cached.sh COMPILER ARGUMENT...: compiles through ccache if that is installed. The presets always use this script,
# so installing or removing ccache changes no command line, and ninja rebuilds nothing.
command -v ccache >/dev/null 2>&1 || exec "$@"
# ccache makes paths below this folder relative, so that different clones of the repository share cached objects.
export CCACHE_BASEDIR="${0%/tests/cmake/cached.sh}"
# Turn the sharing off if this clone's path has a character that needs escaping, such as a space. ccache leaves such
# paths absolute in the cached dependency file. Another clone that reused the file would depend on this clone's headers,
# and would miss changes to its own.
case $CCACHE_BASEDIR in *[\\#:\$[:space:]]*) unset CCACHE_BASEDIR ;; esac
exec ccache "$@"
