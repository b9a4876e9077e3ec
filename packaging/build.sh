#!/usr/bin/env bash
# Builds tocsin as it is released: one file that needs nothing of the machine it runs on, for the kind of machine that
# builds it. It comes to target/packages/tocsin, with its checksum. Needs Valgrind to make it small in memory (linker.sh),
# and llvm-profdata to make it fast (profile.sh). Arguments are flags for rustc.
set -euo pipefail
cd "$(dirname "$0")/.."

profile=$(packaging/profile.sh)
[ -z "$profile" ] || set -- "$@" -C "profile-use=$profile"

# With a target of its own the flags are for the program only: procedural macros cannot be linked statically. In a static
# program the crate getrandom does not find the system call by itself, and then needs /dev/urandom.
target=$(rustc -vV | sed -n 's/^host: //p')
set -- -C target-feature=+crt-static --cfg 'getrandom_backend="linux_getrandom"' "$@"
CARGO_ENCODED_RUSTFLAGS=$(IFS=$'\x1f' && echo "$*")
export CARGO_ENCODED_RUSTFLAGS
cargo rustc --locked --no-default-features --features dns-sd --profile dist --target "$target" --bin tocsin -- -C linker=packaging/linker.sh

mkdir -p target/packages
strip -o target/packages/tocsin "${CARGO_TARGET_DIR:-target}/$target/dist/tocsin"
cd target/packages
sha256sum tocsin >SHA256SUMS
ls -l tocsin
