#!/bin/sh
# The entry point of the lab's Redis and Valkey images, which behaves as those of the official images do.
set -e
kind=redis
[ ! -e /usr/local/bin/valkey-server ] || kind=valkey

case $1 in -* | *.conf) set -- "$kind-server" "$@" ;; esac
if [ "${1##*/}" = "$kind-server" ]; then
  if [ "$(id -u)" = 0 ]; then
    find . ! -user "$kind" -exec chown "$kind" {} +
    exec setpriv --reuid "$kind" --regid "$kind" --clear-groups "$0" "$@"
  fi
  # The official images' servers are compiled with protected mode off by default, and the lab's are not. To imitate
  # them, turn protected mode off here, unless an option or the configuration file sets it.
  case " $* " in
    *" --protected-mode "* | *" --version "* | *" -v "*) ;;
    *) grep -qs '^ *protected-mode' -- "${2:-/dev/null}" || set -- "$@" --protected-mode no ;;
  esac
fi
[ "$(umask)" != 0022 ] || umask 0077
exec "$@"
