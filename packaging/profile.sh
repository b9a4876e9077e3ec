#!/usr/bin/env bash
# Records the profile with which build.sh optimizes tocsin, and prints its path. Prints nothing if TOCSIN_PGO is `off` or
# llvm-profdata is missing.
set -euo pipefail
cd "$(dirname "$0")/.."
[ "${TOCSIN_PGO:-}" != off ] || exit 0

# The profile format changes with LLVM, so the version must be the compiler's.
llvm=$(rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')
for profdata in "$(rustc --print target-libdir)/../bin/llvm-profdata" "llvm-profdata-$llvm" ""; do
  command -v "$profdata" >/dev/null && break
done
if [ -z "$profdata" ]; then
  echo "Building without a profile, which costs CPU time. To use one, run: rustup component add llvm-tools" >&2
  exit 0
fi

profiles=$PWD/target/profiles
rm -rf "$profiles"
# Every run adds to one file (%m): the demo, which linker.sh runs, and these workloads.
export LLVM_PROFILE_FILE=$profiles/%m.profraw
TOCSIN_PGO=off packaging/build.sh -C profile-generate >&2
TOCSIN_BINARY=$PWD/target/packages/tocsin cargo test --locked --bench against_alertmanager -- tocsin --runs=1 \
  intake forwarding fallback page groups routes slack email silences inhibition list gzip refresh >&2
rm target/packages/tocsin

"$profdata" merge --output="$profiles/tocsin.profdata" "$profiles"/*.profraw
echo "$profiles/tocsin.profdata"
