#!/bin/sh
# Creates the service's user, its data directory, the spool and the files in /etc that are missing. The packages and install.sh run it.
# No package lists these files as its configuration, or dpkg would stop an upgrade with a question about an edited one.
#
#   setup.sh TEMPLATE-DIRECTORY
set -eu
templates=$1

exists() { [ -e "$1" ] || [ -L "$1" ]; }

# create FILE TEMPLATE MODE OWNER
create() { exists "$1" || install -D -m "$3" -o "$4" -g root "$templates/$2" "$1"; }

getent group tocsin >/dev/null || groupadd --system tocsin
getent passwd tocsin >/dev/null ||
  useradd --system --gid tocsin --home-dir /var/lib/tocsin --no-create-home --shell /usr/sbin/nologin tocsin
install -d -m 700 -o tocsin -g tocsin /var/lib/tocsin
# Jobs can add their results here while tocsin is down. tocsin narrows the mode if it requires a login.
exists /var/spool/tocsin || install -d -m 3733 -o tocsin -g tocsin /var/spool/tocsin

# The group tocsin is for users who push to the socket, so it must not read the secrets.
for name in fallback.yml heartbeat.url routes.yml; do
  create /etc/tocsin/$name $name 600 tocsin
done
create /etc/default/tocsin default 644 root
create /etc/tocsin/jobs.yml jobs.yml 644 root

# An older host has its flags in /etc/default/tocsin. The check would warn of flags in a file that it does not load.
if grep -qs '^[^#]*/etc/tocsin/tocsin.yml' /etc/default/tocsin; then
  create /etc/tocsin/tocsin.yml tocsin.yml 600 tocsin
fi

# An existing prometheus.yml may not read the discovery file. Editing that file would then do nothing.
if ! exists /etc/tocsin/prometheus.yml; then
  create /etc/tocsin/alertmanagers.yml alertmanagers.yml 644 root
  create /etc/tocsin/prometheus.yml prometheus.yml 644 root
fi
