#!/usr/bin/env bash
# Unpacks whatever the host lacks of Debian's qemu, and writes the command DIRECTORY/qemu/run.
# It installs nothing, because Debian 12's qemu conflicts with a backported qemu-utils.
#
#   tests/deployment/unpack_qemu.sh DIRECTORY
set -euo pipefail
mkdir -p "$1/qemu"
cd "$1/qemu"

missing=$(apt-get --simulate install --no-install-recommends --no-upgrade qemu-system-x86 | awk '$1 == "Inst" {print $2}')
xargs --no-run-if-empty apt-get -qq download <<<"$missing"
find . -maxdepth 1 -name '*.deb' -exec dpkg-deb --extract {} . ';' -delete

cat >run <<'SCRIPT'
#!/bin/sh
root=$(dirname "$(realpath "$0")")
libraries=lib/$(uname -m)-linux-gnu
export PATH="$root/usr/bin:$PATH" LD_LIBRARY_PATH="$root/usr/$libraries:$root/$libraries" QEMU_MODULE_DIR="$root/usr/$libraries/qemu"
exec qemu-system-x86_64 -L "$root/usr/share/qemu" -L "$root/usr/share/seabios" "$@"
SCRIPT
chmod +x run
./run --version
