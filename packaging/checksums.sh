#!/usr/bin/env bash
# Writes target/artifacts/SHA256SUMS for the other files in that directory, and prints it.
set -euo pipefail
cd "$(dirname "$0")/../target/artifacts"
sha256sum tocsin* | tee SHA256SUMS
