#!/bin/sh
# boot.sh ROOT: becomes systemd in that folder. Run by container.py as process 1 of new namespaces.
set -eu
[ $$ = 1 ] || { echo "boot.sh: not in namespaces of its own" >&2; exit 1; }
mount --bind "$1" "$1"
cd "$1"
# The settings of the kernel belong to the host.
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
for unit in systemd-sysctl.service systemd-binfmt.service proc-sys-fs-binfmt_misc.automount \
    getty.target timers.target; do
    ln -sf /dev/null "etc/systemd/system/$unit"
done
mount -t tmpfs -o mode=755 tmpfs dev
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty dev
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
pivot_root . mnt
umount --lazy /mnt
mount --make-rshared /
exec env -i container=draft setpriv --bounding-set=-sys_time,-sys_module,-sys_rawio,-sys_boot,-syslog \
    /lib/systemd/systemd
