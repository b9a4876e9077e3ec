#!/usr/bin/env bash
# Builds both images for this machine's architecture, starts each once, and saves them in target/artifacts for
# `docker load`. Needs Docker.
set -euo pipefail
cd "$(dirname "$0")/.."
version=$(packaging/version.sh)
architecture=$(dpkg --print-architecture)
tag=$version-$architecture

docker build --file=packaging/Dockerfile --build-arg=TOCSIN_PGO=on --target=sidecar --tag="tocsin:$tag" .
docker build --file=packaging/Dockerfile --build-arg=TOCSIN_PGO=on --target=alertmanager --tag="tocsin-alertmanager:$tag" .
docker run --rm "tocsin:$tag" --version
docker run --rm "tocsin-alertmanager:$tag" --version
mkdir -p target/artifacts
docker save "tocsin:$tag" "tocsin-alertmanager:$tag" | gzip >"target/artifacts/tocsin-$version.linux-$architecture.images.tar.gz"
packaging/checksums.sh
