#!/usr/bin/env bash
# enter.sh ROOT COMMAND…: runs the command in /draft of the system in the folder ROOT, as a normal user
# who may use sudo, and with the PATH that Debian gives such a user.
# Its mounts and processes end with it. The network is this machine's, for apt and npm.
set -euo pipefail
if [ $$ != 1 ]; then
    exec unshare --mount --pid --fork --kill-child "$0" "$@"
fi
system=$1
shift
mount --bind "$system" "$system"
cd "$system"
mount -t proc proc proc
mount --rbind /dev dev
mount --rbind /sys sys
cp -L /etc/hosts /etc/resolv.conf etc/
mkdir -p usr/local/share/ca-certificates
cp -rL /usr/local/share/ca-certificates/. usr/local/share/ca-certificates 2>/dev/null || true
# Not chroot: in it, tests could not make user namespaces.
pivot_root . mnt
hash -r
umount -l /mnt
cd /draft
if ! id stranger >/dev/null 2>&1; then
    /usr/sbin/useradd --create-home --shell /bin/bash stranger
    echo 'stranger ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/stranger
fi
chown -R stranger: /draft /home/stranger
# This shell stays as process 1, which must collect orphans.
setpriv --reuid=stranger --regid=stranger --init-groups \
    env -i HOME=/home/stranger USER=stranger LANG=C.UTF-8 PATH=/usr/local/bin:/usr/bin:/bin:/usr/local/games:/usr/games \
    NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt "$@"
exit
