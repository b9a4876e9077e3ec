#!/usr/bin/env bash
# Passes 1 GB of random output through `tocsin alert-on-failure`. Exits 1 if a byte changes, or if the command needs 30 MB.
# Needs GNU time. A debug build exceeds that limit with its file-backed pages alone.
#
#   benches/job_output.sh TOCSIN
set -euo pipefail
tocsin=$(realpath "$1")
work=$(mktemp -d)
cd "$work"

echo 'alerting: {}' >forward.yml
"$tocsin" --config.file=forward.yml --web.listen-address=unix:tocsin.sock 2>tocsin.log &
trap 'kill $!; wait; rm -r "$work"' EXIT
export TOCSIN_URL=unix:tocsin.sock

head -c 1000000 /dev/urandom >block
# shellcheck disable=SC2016 # the job expands it
job=(bash -c 'for _ in {1..1000}; do cat block; done; grep RssAnon /proc/$PPID/status >anonymous; exit 3')
expected=$("${job[@]}" | cksum) || [ $? = 3 ]
actual=$(env time --quiet --output=usage --format='%M %U %S' "$tocsin" alert-on-failure Dump -- "${job[@]}" | cksum) || [ $? = 3 ]
read -r kib user system <usage
read -r _ anonymous_kib _ <anonymous

echo "Checksum and bytes: $expected alone, $actual wrapped"
echo "Peak memory: $((kib * 1024 / 1000000)) MB. Anonymous memory after the last byte: $((anonymous_kib * 1024 / 1000000)) MB"
echo "CPU time with the job: ${user}s user, ${system}s system"
[ "$actual" = "$expected" ]
[[ $("$tocsin" alert query) == *'Dump'*'status 3'* ]]
[ $((kib * 1024)) -lt 30000000 ]
