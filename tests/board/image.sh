#!/bin/sh
# image.sh DEBIAN.tar PACKAGES OUT: OUT/system.img and OUT/vmlinuz, by the steps of docs/guide/boards.md.
# Needs root. It mounts nothing. The cloud kernel has NVMe and ext4 built in, so there is no initrd.
set -eu
system=$3/system
inside() { chroot "$system" env DEBIAN_FRONTEND=noninteractive TMPDIR=/tmp "$@"; }

if [ ! -f "$3/vmlinuz" ] || [ ! -d "$system/lib/modules" ]; then
    rm -rf "$system"
    mkdir -p "$system"
    tar -xf "$1" -C "$system"
    cp /etc/hosts /etc/resolv.conf "$system/etc"
    inside apt-get update
    kernel=$(inside apt-cache depends linux-image-cloud-amd64 | sed -n 's/.*Depends: //p')
    inside apt-get download "$kernel"
    dpkg --fsys-tarfile "$system/$kernel"_*.deb | tar -xO --wildcards './boot/vmlinuz-*' >"$3/vmlinuz.new"
    # Of its modules, only those that tell which user calls. The kernel loads them when it is asked.
    dpkg --fsys-tarfile "$system/$kernel"_*.deb |
        tar -x -C "$system" --keep-directory-symlink --wildcards '*/inet_diag.ko*' '*/tcp_diag.ko*'
    inside apt-get install -y --no-install-recommends kmod
    inside depmod "${kernel#linux-image-}"
    rm "$system/$kernel"_*.deb
    mv "$3/vmlinuz.new" "$3/vmlinuz"
fi

for package in draft-blueprint draft-catalyst draft-fuse draft-small dctl; do
    cp "$2/$package"_*.deb "$system/tmp/$package.deb"
done
inside sh -c 'apt-get install -y --reinstall --allow-downgrades --no-install-recommends /tmp/*.deb'
inside apt-get clean
mkdir -p "$system/var/lib/draft"
inside systemd-machine-id-setup
sed -n '/^...fstab$/,/^...$/{/ /p}' "$(dirname "$0")/../../docs/guide/boards.md" >"$system/etc/fstab"

# The test's way in: a shell on the second serial port.
cat >"$system/etc/systemd/system/shell.service" <<'UNIT'
[Unit]
After=draft-blueprint.service draft-catalyst.service draft-fuse.service
[Service]
ExecStart=/bin/sh -c 'exec <>/dev/ttyS1 >&0 2>&0; stty raw -echo; echo END 0; cat | bash'
[Install]
WantedBy=multi-user.target
UNIT
inside systemctl enable shell.service

# An emulated processor is slow: leave out what does not concern Draft.
inside systemctl mask getty.target timers.target modprobe@.service systemd-modules-load.service \
    e2scrub_reap.service dev-hugepages.mount dev-mqueue.mount sys-kernel-debug.mount sys-kernel-tracing.mount
# There is no udev to find the label. For a name outside /dev, systemd does not wait for udev.
ln -sfn /dev/nvme0n2 "$system/data-device"
sed -i 's|^LABEL=draft|/data-device|' "$system/etc/fstab"
rm -f "$3/system.img"
mkfs.ext4 -q -d "$system" "$3/system.img" 600M
