#!/usr/bin/env bash
# Packs the binary from build.sh into a release's files for this machine's architecture, in target/artifacts: an archive,
# a deb, an rpm and an SBOM. Needs what packages.sh needs.
set -euo pipefail
cd "$(dirname "$0")/.."
version=$(packaging/version.sh)
architecture=$(dpkg --print-architecture)
name=tocsin-$version.linux-$architecture
packages=target/packages
artifacts=target/artifacts

packaging/packages.sh 1
mkdir -p "$artifacts"
cp "$packages/tocsin_$version-1_$architecture.deb" "$packages/tocsin-$version-1.$(uname -m).rpm" "$artifacts"
cp "$packages/sbom.cdx.json" "$artifacts/$name.cdx.json"
tar --create --gzip --file="$artifacts/$name.tar.gz" --owner=0 --group=0 --numeric-owner --dereference \
  --transform='s|^src/api/v1/|schemas/|' --transform="s|^|$name/|" \
  packaging/{install.sh,setup.sh,templates,tocsin.service,tocsin.socket} examples/alert-on-failure docs/runbooks.md \
  LICENSE NOTICE schemas src/api/v1/openapi.json --directory="$packages" THIRD-PARTY-LICENSES tocsin
packaging/checksums.sh
