#!/usr/bin/env bash
# Prints the version in Cargo.toml. With a git tag, fails unless the tag names that version.
#
#   packaging/version.sh [TAG]
set -euo pipefail
cd "$(dirname "$0")/.."
version=$(sed -n '/^version = /{s/.*"\(.*\)"/\1/p;q}' Cargo.toml)
if [ $# != 0 ] && [ "$1" != "v$version" ]; then
  echo "The tag is $1, but Cargo.toml has version $version. Change the version, or tag v$version." >&2
  exit 1
fi
echo "$version"
