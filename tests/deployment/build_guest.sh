#!/usr/bin/env bash
# Builds a Debian guest in a directory: base.img, vmlinuz and initrd.img. Needs root, mmdebstrap and mkfs.ext4.
# mmdebstrap forbids packages to start services, so none starts on the host.
#
#   tests/deployment/build_guest.sh DIRECTORY
set -euo pipefail
mkdir -p "$1"
cd "$1"

# shellcheck disable=SC2016 # apt and mmdebstrap expand these
install_packages() {
  local mirror packages=(
    linux-image-amd64 systemd-sysv udev dbus sudo cron curl ca-certificates iproute2 procps python3 jq
    docker.io docker-cli docker-buildx docker-compose prometheus prometheus-alertmanager
    containernetworking-plugins busybox-static dnsmasq-base apache2-utils
  )
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sort -u | sed -n 1p)
  rm -rf --one-file-system root.partial
  unshare --mount mmdebstrap --variant=apt --format=directory --include="${packages[*]}" \
    --dpkgopt='path-exclude=/usr/share/locale/*' \
    --dpkgopt='path-exclude=/usr/lib/modules/*/kernel/'{sound,drivers/{gpu,media,'net/*'}}'/*' \
    --essential-hook='mkdir -p "$1/etc/initramfs-tools/conf.d"' \
    --essential-hook='echo MODULES=list >"$1/etc/initramfs-tools/conf.d/small"' \
    trixie root.partial "$mirror"
  mv root.partial root
}

configure() {
  echo guest >root/etc/hostname
  printf '%s\n' '127.0.0.1 localhost guest' '10.99.0.1 hooks.example.org heartbeat.example.org' >root/etc/hosts
  echo 'nameserver 10.99.0.1' >root/etc/resolv.conf
  echo 'share /share 9p trans=virtio,ro,msize=512000,cache=loose 0 0' >root/etc/fstab
  mkdir -p root/share
  grep -q '^user:' root/etc/passwd || chroot root useradd --create-home --shell /bin/bash --groups docker user
  echo 'user ALL=(ALL) NOPASSWD: ALL' >root/etc/sudoers.d/user

  # The agent mocks outside services, so it starts before every ordinary unit and outlives them all.
  cat >root/etc/systemd/system/agent.service <<'UNIT'
[Unit]
DefaultDependencies=no
After=sysinit.target
Before=basic.target
[Service]
Type=notify
TimeoutStartSec=infinity
ExecStart=/usr/bin/python3 /share/checkout/tests/deployment/agent.py
[Install]
WantedBy=basic.target
UNIT
  chroot root systemctl --quiet enable agent.service
  chroot root systemctl --quiet disable docker.service docker.socket containerd prometheus prometheus-alertmanager

  # Each process is expensive under emulation. Without these units and with a minimal initrd, a boot takes a third of the time.
  chroot root systemctl --quiet mask getty.target modprobe@.service ldconfig.service \
    {apt-daily,apt-daily-upgrade,fstrim,dpkg-db-backup,systemd-tmpfiles-clean}.timer \
    systemd-{udevd,udev-trigger,udev-load-credentials}.service systemd-udevd-{control,kernel}.socket \
    systemd-{logind,binfmt,modules-load,hwdb-update,journal-catalog-update,remount-fs}.service \
    {dev-hugepages,dev-mqueue,sys-kernel-{debug,tracing,config},sys-fs-fuse-connections}.mount
}

build_initrd() {
  local initrd=root/tmp/initrd modules module name
  mkdir -p $initrd/{bin,dev,new,usr/lib}
  cp root/usr/lib/klibc/bin/{sh,insmod,mount,run-init} $initrd/bin
  cp root/usr/lib/klibc-*.so $initrd/usr/lib
  ln -sfn usr/lib $initrd/lib

  echo '#!/bin/sh' >$initrd/init
  modules=$(chroot root modprobe -S "$(ls root/usr/lib/modules)" --show-depends -a \
    crc32c_generic virtio_{pci,blk,console,rng} ext4 9pnet_virtio 9p | awk '$1 == "insmod" && !seen[$2]++ {print $2}')
  for module in $modules; do
    name=$(basename "$module" .xz)
    xz -dc "root$module" >"$initrd/$name"
    echo "/bin/insmod /$name" >>$initrd/init
  done
  cat >>$initrd/init <<'INIT'
/bin/mount -t devtmpfs dev /dev
/bin/mount -t ext4 /dev/vda /new
/bin/mount -o move /dev /new/dev
exec /bin/run-init /new /sbin/init
INIT
  chmod +x $initrd/init

  chroot root sh -c 'cd /tmp/initrd && find . | cpio --quiet -o -H newc' >initrd.img
  rm -r $initrd
}

[ -d root ] || install_packages
configure
build_initrd
cp root/boot/vmlinuz-* vmlinuz
rm -f base.img
mkfs.ext4 -q -d root base.img 12G
