#!/bin/sh
# Creates the service's user, its data directory and the files in /etc/tocsin that are missing. The packages and install.sh run it.
#
#   setup.sh TEMPLATE-DIRECTORY
set -eu

getent group tocsin >/dev/null || groupadd --system tocsin
getent passwd tocsin >/dev/null ||
  useradd --system --gid tocsin --home-dir /var/lib/tocsin --no-create-home --shell /usr/sbin/nologin tocsin
install -d -m 700 -o tocsin -g tocsin /var/lib/tocsin

# The group tocsin is for users who push to the socket, so it must not read the secrets.
for name in fallback.yml heartbeat.url tocsin.yml; do
  file=/etc/tocsin/$name
  [ -e "$file" ] || [ -L "$file" ] || install -D -m 600 -o tocsin -g root "$1/$name" "$file"
done

# It is no package's configuration file, because a user's own jobs.yml would then stop an upgrade with a question.
jobs=/etc/tocsin/jobs.yml
if [ ! -e $jobs ] && [ ! -L $jobs ]; then
  cat >$jobs <<'END'
# The jobs that must keep running. tocsin reloads this file when it changes.
expected_alerts:
#  - name: export
#    matchers: [alertname=ExportFailed]
#    count_resolved: true
#    within: 27h
END
  chmod 644 $jobs
fi
