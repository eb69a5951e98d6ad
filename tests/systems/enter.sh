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
id dev >/dev/null 2>&1 || # the commands of the dev container make the user
    env -i PATH=/usr/sbin:/usr/bin sh -ec "$(sed -n 's/^RUN //p' .devcontainer/Dockerfile)" </dev/null
chown -R dev: /draft /home/dev
# This shell stays as process 1, which must collect orphans.
setpriv --reuid=dev --regid=dev --init-groups \
    env -i HOME=/home/dev USER=dev LANG=C.UTF-8 PATH=/usr/local/bin:/usr/bin:/bin:/usr/local/games:/usr/games \
    NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt "$@"
exit
