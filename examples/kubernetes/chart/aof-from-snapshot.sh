#!/bin/sh
# Runs before a Redis with `appendonly yes` starts, and makes its snapshot the AOF if the snapshot has the newer data.
# The arguments are azimuth's data_dir, and Redis's dir, dbfilename, appendfilename, appenddirname and aof-load-truncated.
# The release's image has only BusyBox's tools.
set -eu
marker=$PWD/aof-in-use    # says that the last pod on this volume started with an AOF
state=$1 snapshot=$3 aof=$4 parts=$5 load_truncated=$6
cd "$2"

# Only the list of commands shows that an image lacks the command. Any failure ends this script, so Redis does not start.
commands=$(azimuth --help)
case $commands in *"  prepare-aof "*)
  exec azimuth prepare-aof "$PWD" --data-dir="$state" --marker="$marker" --dbfilename="$snapshot" \
    --appendfilename="$aof" --appenddirname="$parts" --aof-load-truncated="$load_truncated"
esac

# The rest is for an image of release 0.6.0 or earlier, and copies the rules of health/operations/start_file.cpp.
written() { stat -c %Y -- "$@" | sort -n | tail -n 1; }
hex() { od -An -v -tx1 | tr -d ' \n'; }

# Prints the number under the key $1 in the snapshot's header, if any. An RDB file stores it in 1, 2 or 4 bytes, or as text.
number() {
  header=$(head -c 512 "$snapshot" | hex)
  echo "${header#*"$(printf %s "$1" | hex)"}" | sed -nE -e '/^[01].(3.)+fa/ {s/^..((3.)+).*/\1/; s/3(.)/\1/gp}' \
    -e 's/^c0(..).*/0x\1/p' -e 's/^c1(..)(..).*/0x\2\1/p' -e 's/^c2(..)(..)(..)(..).*/0x\4\3\2\1/p'
}

# Prints when the snapshot began, since it lacks the writes after that moment. The file's own time is an upper bound,
# because the volume may have another clock than Redis.
began() { { written "$snapshot"; number ctime; } | xargs printf '%d\n' | sort -n | head -n 1; }

# Prints when the AOF last changed. Until its first rewrite ends, an AOF has no manifest, or is empty on Redis 6.
# Without an AOF, it prints a time that any snapshot beats.
appended() {
  if [ -e "$parts/$aof.manifest" ]; then written "$parts/$aof"*; elif [ -s "$aof" ]; then written "$aof"; else echo -2; fi
}

# Succeeds if all writes of the snapshot are part of the history in group.state, whose lines are "fork EPOCH ID OFFSET".
is_in_history() {
  id=$(head -c 512 "$snapshot" | tr -cd 'a-z0-9(-' | sed -nE 's/.*repl-id\(([0-9a-f]{40}).*/\1/p')
  end=$(number repl-offset)
  [ "$id" ] && [ "$end" ] && [ -e "$state/group.state" ] || return 1
  awk -v id="$id" -v end=$((end)) '$1 == "fork" { ok = $3 == id || (ok && $4 >= end) } END { exit !ok }' "$state/group.state"
}

# An AOF that the last pod did not start with may hold writes that Redis never loaded, so it is kept in outdated-aof.
# The exception is a volume that would then lack room for another snapshot and for the new AOF to grow.
remove_aof() {
  for old in "$parts" "$aof"; do
    [ -e "$old" ] || continue
    if [ -e "$marker" ] || [ $(($(stat -f -c '%a * %S' .))) -lt $((2 * $(stat -c %s -- "$snapshot") + 67108864)) ]; then
      rm -rf -- "$old"
    else
      mkdir -p outdated-aof
      rm -rf "outdated-aof/$old"
      mv -- "$old" outdated-aof
      echo "moved $old to $PWD/outdated-aof; delete that folder if you miss no writes"
    fi
  done
}

# A Redis that is killed while it saves, copies or rewrites leaves its unfinished file behind, and never deletes it.
# The volume's size does not allow for such files beside an AOF.
rm -f temp-[0-9]*.rdb temp-rewriteaof-*.aof

# The margin covers the rounding to seconds, and the time from Redis's fork to the header.
if [ -s "$snapshot" ] && [ "$(began)" -gt $(($(appended) + 1)) ]; then
  echo "starting the AOF from $snapshot"
  trap 'rm -f temp-copy' EXIT
  cp -- "$snapshot" temp-copy
  sync temp-copy
  # An AOF loses the snapshot's position, and a first AOF has no checkpoint. Azimuth then goes by merge.past, which lacks
  # the hand-over of a primary that has just stopped. It would suspect a split, and save all data on its own volume.
  # Without that file it goes by group.state.
  if [ ! -e "$marker" ] && is_in_history; then rm -f "$state/merge.past"; fi
  remove_aof
  mv -- temp-copy "$aof"
  sync .
elif [ "$(echo "$load_truncated" | tr NO no)" != no ]; then
  # A power cut may leave an incomplete write. The command fails on a new volume, and in an older image.
  azimuth trim-aof . --appendfilename "$aof" --appenddirname "$parts" || true
fi
touch "$marker"
