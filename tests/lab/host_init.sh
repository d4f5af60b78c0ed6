#!/bin/bash
# host_init.sh FOLDER MEMORY NAMESERVER COMMAND...: process 1 of a host, in new namespaces. Gives the host its own view
# of the machine, writes FOLDER/pid, and becomes COMMAND. The host's files are in FOLDER and in MEMORY, a folder on a
# tmpfs; both outlast a power failure.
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

# replace PATH PLACE: the host has a folder of its own at PATH, which is kept in PLACE.
replace() {
  mkdir -p "$1" "$2/own$1"
  mount --bind "$2/own$1" "$1"
}

# Overlays are kept in memory: unmounting one, as the end of each container does, would sync the machine's whole disk.
# Volumes are kept on the disk, since a file in memory counts against its writer's limit.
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

# Only network sysctls are private to a host. The kubelet requires certain values of some others, so plain files are
# mounted over those.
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

read -r pid _ </proc/self/stat # still the machine's /proc, so this is the id by which the lab finds the host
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
mount --make-rshared / # for the kubelet; unshare has cut the ties to the machine's mounts
echo "$pid" >"$folder/pid.new"
mv "$folder/pid.new" "$folder/pid"
exec "$@"
