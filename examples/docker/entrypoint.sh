#!/bin/sh
# The entry point of the image azimuth-redis, and its `redis-server` and `valkey-server`. It does what the stock images'
# entry points do, and then starts the server through `azimuth wrap`. Any other command is run as it is.
set -eu

secrets=/run/azimuth
given_key=/run/secrets/cluster.key
settings=${AZIMUTH_CONFIG:-/etc/azimuth/azimuth.toml}

say() { echo "azimuth-entrypoint: $*" >&2; }
refuse() {
  say "$@"
  exit 2
}

case ${0##*/} in *-server) set -- redis-server "$@" ;; esac
case ${1:-} in
  redis-server | valkey-server | */redis-server | */valkey-server) shift ;;
  '' | -* | *.conf) ;;
  *) exec "$@" ;;
esac
server=$(PATH=${PATH#/opt/azimuth:} && { command -v valkey-server || command -v redis-server; }) ||
  refuse "this image has no redis-server: build it with an official one as SERVER"
case ${1:-} in -v | --version | -h | --help | --test-memory | --check-system) exec "$server" "$@" ;; esac
user=$(id -un valkey 2>/dev/null || echo redis)
umask 077

# store NAME HOW: writes its input to a secret in one step, since the nodes of a cluster share the folder and start at
# once. HOW is `mv` to replace the secret, or `ln` to let the first writer win.
store() {
  draft=$(mktemp "$secrets/.$1.XXXXXX")
  cat >"$draft"
  [ "$(id -u)" != 0 ] || chown "$user" "$draft" 2>/dev/null || true
  sync "$draft"
  "$2" "$draft" "$secrets/$1" 2>/dev/null || [ "$2" = ln ] || refuse "cannot write $secrets/$1"
  rm -f "$draft"
}

prepare_secrets() {
  [ ! -d $given_key ] || refuse "$given_key is a folder: Docker makes one when the file to mount does not exist"
  if [ -s $given_key ]; then
    [ -r $given_key ] || refuse "the user $(id -u) may not read $given_key"
    [ -d $secrets ] || mkdir -m 0755 $secrets || true
    [ -w $secrets ] || refuse "$given_key needs a volume or a tmpfs at $secrets"
    cmp -s $given_key $secrets/cluster.key || store cluster.key mv <$given_key
  fi
  [ -w $secrets ] || return 0
  [ -e $secrets/cluster.key ] || azimuth keygen | store cluster.key ln
  # The password is remembered, so that an `up` from a shell without the variable does not open the cluster.
  [ -z "${AZIMUTH_PASSWORD+set}" ] || printf '%s' "$AZIMUTH_PASSWORD" | store password mv
}

# Only files of Redis's and azimuth's: the mounted folder may hold others.
take_over_files() {
  find /data -maxdepth 1 \( -path /data -o -name '*.rdb' -o -name '*.aof' \) ! -user "$user" -exec chown -h "$user" {} + || true
  for folder in /data/appendonlydir /data/azimuth /var/lib/azimuth; do
    [ ! -d $folder ] || find $folder ! -user "$user" -exec chown -h "$user" {} + || true
  done
}

if [ -z "${AZIMUTH_PREPARED:-}" ]; then
  prepare_secrets
  if [ "$(id -u)" = 0 ] && [ -z "${SKIP_DROP_PRIVS:-}" ]; then
    for become in "setpriv --reuid $user --regid $user --clear-groups" "gosu $user" "su-exec $user"; do
      $become true 2>/dev/null || continue
      [ -n "${SKIP_FIX_PERMS:-}" ] || take_over_files
      # shellcheck disable=SC2093  # the loop only looks for a tool that works
      AZIMUTH_PREPARED=yes exec $become azimuth-entrypoint redis-server "$@"
    done
    say "staying root: to become $user takes the capabilities SETUID and SETGID, and setpriv or gosu"
  fi
fi

# Redis 8 brings its modules as files. The stock entry point may have run before this one and named them.
for module in /usr/local/lib/redis/modules/*.so; do
  case " $* " in *" $module "*) continue ;; esac
  [ ! -s "$module" ] || [ ! -f "$module" ] || set -- "$@" --loadmodule "$module"
done

set -f
# shellcheck disable=SC2086  # a list of words
set -- -- "$server" "$@" ${VALKEY_EXTRA_FLAGS:-}
if [ -s $secrets/password ]; then
  set -- --set "redis.password_file=$secrets/password" "$@"
elif [ -n "${AZIMUTH_PASSWORD:-}" ]; then
  set -- --set redis.password=env:AZIMUTH_PASSWORD "$@"
fi
# A stock server starts in a folder that it cannot write, too. A member must not forget its votes.
if [ ! -w /data ] && grep -q '^data_dir = "/data/' "$settings" && ! grep -q '^\[cluster\]' "$settings"; then
  say "the user $(id -u) cannot write to /data, so nothing will be saved there"
  set -- --set node.data_dir=/dev/shm/azimuth "$@"
fi
exec azimuth wrap --config "$settings" "$@"
