#!/usr/bin/env bash
# Fills DIRECTORY/share, which the guest mounts at /share: the binary and both debs from target/packages, and a part of the checkout.
#
#   tests/deployment/share.sh DIRECTORY
set -euo pipefail
work=$(realpath "$1")
share=$work/share
checkout=$share/checkout
cd "$(dirname "$0")/../.."

rm -rf "$share"
mkdir -p "$checkout"
cp -r --parents packaging examples tests/deployment "$checkout"
sed -i '/routing_key/a \        url: http://hooks.example.org/pager' "$checkout/examples/compose/alertmanager/alertmanager.yml"

cp target/packages/tocsin "$share"
for revision in 1 2; do
  cp "target/packages/tocsin_$(packaging/version.sh)-${revision}_amd64.deb" "$share/tocsin-$revision.deb"
done
chmod -R a+rX "$share"
