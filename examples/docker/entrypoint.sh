#!/bin/sh
# The image azimuth-redis runs this script under several names.
#
# As the entry point, `redis-server` or `valkey-server`, the script does what the stock images' entry points do, and
# then starts the server through `azimuth wrap`. The entry point runs any other command unchanged.
#
# As `azimuth`, the script runs the real binary with this container's socket paths, so that the command-line tools and
# the health check reach the node in this container.
set -eu

azimuth=/usr/local/bin/azimuth
sockets=/dev/shm
# This is the fallback folder for sockets. It is created only if /dev/shm is missing or in use by another container.
own_sockets=/var/tmp/azimuth
secrets=/run/azimuth
given_key=/run/secrets/cluster.key
settings=${AZIMUTH_CONFIG:-/etc/azimuth/azimuth.toml}

say() { echo "azimuth-entrypoint: $*" >&2; }
refuse() {
  say "$@"
  exit 2
}

# Adds a setting. The user's own settings come later, so they take precedence.
override() {
  export AZIMUTH_SET="$1
${AZIMUTH_SET:-}"
}

use_own_sockets() {
  sockets=$own_sockets
  override "redis.address=unix:$sockets/redis.sock"
}

case ${0##*/} in
  azimuth)
    [ ! -d $own_sockets ] || use_own_sockets
    # The node listens on admin.sock if another container on its network has taken the admin port.
    [ ! -S $sockets/admin.sock ] || override "admin.address=unix:$sockets/admin.sock"
    exec $azimuth "$@"
    ;;
  *-server) set -- redis-server "$@" ;;
esac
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

# store NAME HOW: writes standard input to the secret file NAME. The write is atomic, because the nodes of a cluster
# share the folder and start at the same time. HOW is `mv` to replace an existing secret, or `ln` to keep it.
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
  [ -e $secrets/cluster.key ] || $azimuth keygen | store cluster.key ln
  # The password is saved in a file. Otherwise a later `docker compose up`, from a shell in which AZIMUTH_PASSWORD is
  # not set, would leave the cluster without a password.
  [ -z "${AZIMUTH_PASSWORD+set}" ] || printf '%s' "$AZIMUTH_PASSWORD" | store password mv
}

holds_other_files() {
  [ -n "$(find "$1" -mindepth 1 -maxdepth 1 ! -name '*.rdb' ! -name '*.aof' ! -name '*.conf' ! -name '*.acl' \
    ! -name '*.log' ! -name appendonlydir ! -name lost+found)" ]
}

# Makes Redis's user the owner of Redis's and azimuth's files. Other files keep their owner on purpose, because /data
# may hold unrelated files, and the working folder may belong to another program.
take_over_files() {
  for folder in /data "$(pwd -P)"; do
    [ "$folder" = /data ] || ! holds_other_files "$folder" || continue
    find "$folder" -maxdepth 1 \( ! -path "$folder/*" -o -name '*.rdb' -o -name '*.aof' \) ! -user "$user" \
      -exec chown -h "$user" {} + || true
  done
  for folder in /data/appendonlydir appendonlydir /data/azimuth /var/lib/azimuth; do
    [ ! -d $folder ] || find $folder ! -user "$user" -exec chown -h "$user" {} + || true
  done
}

# Succeeds if the script should switch from root to Redis's user. Like the stock image, it switches when it runs as the
# entry point. When a shell calls it, as in `sh -c '...; redis-server'`, it stays root, because the shell's earlier
# commands may rely on that. The exception is a node whose state folder already belongs to Redis's user: that node ran
# unprivileged before, and an upgrade of the image must not make it root.
gives_up_root() {
  [ "$(id -u)" = 0 ] && [ -z "${SKIP_DROP_PRIVS:-}" ] || return 1
  [ "${0##*/}" = azimuth-entrypoint ] ||
    [ -n "$(find /data/azimuth /var/lib/azimuth -maxdepth 0 -user "$user" 2>/dev/null)" ]
}

# Claims a folder for this node's sockets, with a lock that is held until the node exits. For /dev/shm this fails if
# another container of the same pod holds the lock, or if the folder is missing, as with `docker run --ipc none`.
lock_folder() { [ -w "$1" ] && exec 9<"$1" && flock -n 9; }
choose_sockets() {
  if [ -d $own_sockets ] || ! lock_folder $sockets; then
    { mkdir -p $own_sockets && lock_folder $own_sockets; } ||
      refuse "Redis's socket needs /dev/shm or ${own_sockets%/*} for itself: mount a tmpfs there"
    use_own_sockets
  fi
  rm -f $sockets/admin.sock
  export AZIMUTH_SPARE_ADMIN=$sockets/admin.sock
}

if [ -z "${AZIMUTH_PREPARED:-}" ]; then
  prepare_secrets
  if gives_up_root; then
    for become in "setpriv --reuid $user --regid $user --clear-groups" "gosu $user" "su-exec $user"; do
      $become true 2>/dev/null || continue
      [ -n "${SKIP_FIX_PERMS:-}" ] || take_over_files
      # shellcheck disable=SC2093  # the loop only looks for a tool that works
      AZIMUTH_PREPARED=yes exec $become azimuth-entrypoint redis-server "$@"
    done
    say "staying root: to become $user takes the capabilities SETUID and SETGID, and setpriv or gosu"
  fi
fi

# Load the modules that Redis 8 ships as separate files. Skip those that are already among the arguments, because the
# stock entry point may have run before this script and added them.
for module in /usr/local/lib/redis/modules/*.so; do
  case " $* " in *" $module "*) continue ;; esac
  [ ! -s "$module" ] || [ ! -f "$module" ] || [ ! -x "$module" ] || set -- "$@" --loadmodule "$module"
done

set -f
# shellcheck disable=SC2086  # a list of words
set -- -- "$server" "$@" ${VALKEY_EXTRA_FLAGS:-}
if [ -s $secrets/password ]; then
  set -- --set "redis.password_file=$secrets/password" "$@"
elif [ -n "${AZIMUTH_PASSWORD:-}" ]; then
  set -- --set redis.password=env:AZIMUTH_PASSWORD "$@"
fi
case ${AZIMUTH_SET:-} in
  *redis.address*) ;;
  *) ! grep -q '^address = "unix:/dev/shm/redis.sock"' "$settings" || choose_sockets ;;
esac
# A Redis that saves nothing, or saves elsewhere, works without a writable /data, so a standalone node then keeps its
# state in the sockets' folder. A cluster member gets no such fallback, because its votes must survive a restart.
if [ ! -w /data ] && grep -q '^data_dir = "/data/' "$settings" && ! grep -q '^\[cluster\]' "$settings"; then
  say "the user $(id -u) cannot write to /data, so changes of users and settings will not last"
  set -- --set node.data_dir=$sockets/azimuth "$@"
fi
exec $azimuth wrap --config "$settings" "$@"
