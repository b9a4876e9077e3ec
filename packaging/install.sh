#!/bin/sh
# Installs a tocsin binary as a systemd service, at the same paths as the packages. Run it again to upgrade: that keeps
# /etc/tocsin, /etc/default/tocsin and the data.
#
#   sudo packaging/install.sh ~/.cargo/bin/tocsin
set -eu
here=$(dirname "$0")
units=/usr/lib/systemd/system

fail() {
  echo "$1" >&2
  exit 1
}

[ $# = 1 ] || fail "Usage: sudo $0 PATH-OF-THE-TOCSIN-BINARY"
[ "$(id -u)" = 0 ] || fail "Installing the service needs root. Run this script with sudo."
[ -d /run/systemd/system ] || fail "This host does not run systemd. See docs/install.md for Docker Compose."
binary=$(realpath "$1")
"$binary" --version || fail "Cannot run $1. Pass the path of the tocsin binary."

is_upgrade=false
[ ! -e $units/tocsin.service ] || is_upgrade=true

# A rename replaces the binary at once, so a full disk leaves the old one.
install -m 755 "$binary" /usr/bin/tocsin.new
mv /usr/bin/tocsin.new /usr/bin/tocsin
install -m 755 "$here/../examples/alert-on-failure" /usr/bin/alert-on-failure
"$here/setup.sh" "$here/templates"
for unit in tocsin.service tocsin.socket; do
  install -D -m 644 "$here/$unit" $units/$unit
  if [ -e /etc/systemd/system/$unit ]; then
    echo "/etc/systemd/system/$unit hides the new unit. Delete it, and run: systemctl reenable $unit" >&2
  fi
done

systemctl daemon-reload
if $is_upgrade; then
  systemctl try-restart tocsin
else
  systemctl enable tocsin.socket tocsin
  systemctl restart tocsin
fi
echo "Installed tocsin. Its settings are in /etc/tocsin, and its command line in /etc/default/tocsin."
