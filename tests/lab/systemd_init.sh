#!/bin/bash
# systemd_init.sh BASE FOLDER NAME: runs as process 1 of a simulated host, in new namespaces. It mounts FOLDER/disk as a
# writable overlay on the root file system BASE, and executes systemd in that root. The host cannot change the real
# machine's sysctls.
set -euo pipefail
base=$1 folder=$2 name=$3

mkdir -p "$folder"/{disk,work,root}
mount -t overlay -o "lowerdir=$base,upperdir=$folder/disk,workdir=$folder/work" overlay "$folder/root"
cd "$folder/root"
echo "$name" >etc/hostname
echo "127.0.0.1 localhost $name" >etc/hosts
# Use the shared hosts file if SystemdHosts.publish_names() has written one.
[ ! -e "$folder/../hosts" ] || mount --bind "$folder/../hosts" etc/hosts
for place in run dev; do mount -t tmpfs -o mode=755 tmpfs $place; done
cp -a /dev/{null,zero,full,random,urandom,tty} dev/
# Units with PrivateDevices= need /dev/pts, /dev/shm and /dev/ptmx.
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t proc proc proc
for place in proc/sys proc/sysrq-trigger; do [ ! -e $place ] || mount --bind -o ro $place $place; done
pivot_root . mnt
umount --lazy /mnt
mount --make-rshared /
exec env -i container=lab setpriv --bounding-set -sys_module,-sys_time,-sys_rawio,-sys_boot,-syslog /lib/systemd/systemd
