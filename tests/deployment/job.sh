#!/bin/sh
# Runs in the guest as the recipe's job. Until it is repaired, it breaks in the way that its argument names.
[ ! -e /var/tmp/repaired ] || exit 0
touch "/var/tmp/$1.started"

case $1 in
  *Failed)
    echo 'The database is locked' >&2
    exit 1
    ;;
  *Hung)
    trap '' TERM
    sleep 3600
    ;;
  # timeout's SIGTERM ends the script, but not its command.
  *Survives) sh -c 'trap "" TERM; exec sleep 3600' ;;
  *UnderSu | *Running) sleep 3600 ;;
  *Killed) kill -KILL $$ ;;
  '')
    trap 'trap "" TERM; sleep 1; echo Cleaning up; rm /tmp/export.lock; exit 0' TERM
    sleep 3600 &
    : >/tmp/export.lock
    wait
    ;;
esac
