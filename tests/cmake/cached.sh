#!/bin/sh
# cached.sh COMPILER ARGUMENT...: compiles through ccache if that is installed. The presets always use this script,
# so installing or removing ccache changes no command line, and ninja rebuilds nothing.
command -v ccache >/dev/null 2>&1 || exec "$@"
export CCACHE_BASEDIR="${0%/tests/cmake/cached.sh}" # paths count from the repository's root, so clones share results
# In a list of dependencies, ccache leaves a path absolute if it has an escaped character, such as a space. Other clones
# would then watch this clone's headers instead of their own, so such a clone shares nothing.
case $CCACHE_BASEDIR in *[\\#:\$[:space:]]*) unset CCACHE_BASEDIR ;; esac
exec ccache "$@"
