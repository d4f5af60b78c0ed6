#!/bin/bash
# host_init.sh FOLDER MEMORY NAMESERVER COMMAND...: runs as process 1 of a simulated host, in new namespaces. It sets up
# the host's private mounts, writes FOLDER/pid, and then executes COMMAND. The host's files are stored in FOLDER, on
# disk, and in MEMORY, on a tmpfs. Both folders survive a simulated power failure of the host.
set -euo pipefail
folder=$1 memory=$2 nameserver=$3
shift 3

mount_cgroups() {
  local controllers place controller
  if [ "$cgroup_type" = cgroup2fs ]; then
    mount -t cgroup2 cgroup2 /sys/fs/cgroup
    return
  fi
  mount -t tmpfs tmpfs /sys/fs/cgroup
  while IFS=: read -r _ controllers _; do
    place=${controllers#name=}
    place=/sys/fs/cgroup/${place:-unified}
    mkdir "$place"
    case $controllers in
      "") mount -t cgroup2 cgroup2 "$place" ;;
      name=*) mount -t cgroup -o "none,$controllers" cgroup "$place" ;;
      *) mount -t cgroup -o "$controllers" cgroup "$place" ;;
    esac
    [[ $controllers != *,* ]] || for controller in ${controllers//,/ }; do ln -s "$place" "/sys/fs/cgroup/$controller"; done
  done </proc/self/cgroup
}

# replace PATH PLACE: mounts a private folder over PATH. The folder's contents are stored below PLACE.
replace() {
  mkdir -p "$1" "$2/own$1"
  mount --bind "$2/own$1" "$1"
}

# Overlay file systems are stored in memory. Every container unmounts an overlay when it exits, and for an overlay on
# disk that would sync the machine's whole disk. Volumes are stored on disk, because a file on a tmpfs counts against
# the memory limit of the container that wrote it.
mount_files() {
  local path
  for path in /etc /opt /usr/libexec /var/lib /var/log; do
    mkdir -p "$memory"/{changes,work}"$path"
    mount -t overlay -o "lowerdir=$path,upperdir=$memory/changes$path,workdir=$memory/work$path" overlay "$path"
  done
  for path in /etc/{cni,containerd,docker} /var/lib/{containerd,docker}; do replace "$path" "$memory"; done
  for path in /var/lib/{docker/volumes,kubelet}; do replace "$path" "$folder"; done
  mount -t tmpfs -o mode=755 tmpfs /run
  rm -f /etc/resolv.conf
  echo "nameserver $nameserver" >/etc/resolv.conf
}

# Makes the sysctls read-only, because they belong to the real machine. Only the network sysctls are private to a host
# and stay writable. The kubelet insists on certain values for a few others, so plain files with those values are
# mounted over them.
protect_sysctls() {
  local setting file
  mount --bind /proc/sys /proc/sys
  mount --bind /proc/sys/net /proc/sys/net
  mount -o remount,bind,ro /proc/sys
  for setting in vm/{overcommit_memory=1,panic_on_oom=0} kernel/{panic=10,panic_on_oops=1} \
    kernel/keys/root_max{keys=1000000,bytes=25000000}; do
    file=$(mktemp -p /run)
    echo "${setting#*=}" >"$file"
    [ ! -e "/proc/sys/${setting%=*}" ] || mount --bind "$file" "/proc/sys/${setting%=*}"
  done
}

# /proc is still the real machine's here, so this reads our pid as seen from outside. The lab enters the host by that
# pid.
read -r pid _ </proc/self/stat
cgroup_type=$(stat -f -c %T /sys/fs/cgroup)
mount -t proc proc /proc
basename "$folder" | tr -d '\n' >/proc/sys/kernel/hostname
ip link set lo up
echo 1 >/proc/sys/net/ipv4/ip_forward
umount -l /sys
mount -t sysfs -o ro sysfs /sys
mount_cgroups
mount_files
protect_sysctls
# The kubelet needs shared mounts. They cannot propagate to the real machine, because unshare first made them private.
mount --make-rshared /
echo "$pid" >"$folder/pid.new"
mv "$folder/pid.new" "$folder/pid"
exec "$@"
