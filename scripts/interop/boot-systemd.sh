#!/bin/sh
# Boots systemd as the first process of new namespaces, on a copy-on-write view of this machine's root file system.
# Usage: unshare --fork --pid --mount --net --uts --ipc --cgroup sh boot-systemd.sh EMPTY_DIRECTORY
set -eu
[ $$ = 1 ] || { echo "run this with unshare" >&2; exit 2; }

mount -t tmpfs tmpfs "$1"
cd "$1"
mkdir upper work root
mount -t overlay overlay -o "lowerdir=/,upperdir=$1/upper,workdir=$1/work" root
cd root

# The kernel's settings stay read-only, because they belong to the machine.
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs dev
for device in null zero random urandom; do cp -a "/dev/$device" dev/; done

# Of the machine's own services, only the journal starts.
rm -rf etc/systemd/system/*.wants lib/systemd/system/*.target.wants lib/systemd/system-generators etc/fstab
mkdir etc/systemd/system/sysinit.target.wants
ln -s /lib/systemd/system/systemd-journald.service etc/systemd/system/sysinit.target.wants/

mkdir old-root
pivot_root . old-root
umount -l /old-root
exec env -i container=other /lib/systemd/systemd --unit=multi-user.target
