#!/usr/bin/env bash
# Publishes target/artifacts: pushes the images as REPOSITORY:VERSION and REPOSITORY-alertmanager:VERSION, and attaches
# every file to a draft release on GitHub. Needs docker and gh, both logged in.
#
#   packaging/publish.sh REPOSITORY
set -euo pipefail
cd "$(dirname "$0")/.."
repository=${1:?usage: packaging/publish.sh REPOSITORY}
repository=${repository,,} # Image names are lowercase.
version=$(packaging/version.sh)
architectures=(amd64 arm64)
artifacts=target/artifacts

for architecture in "${architectures[@]}"; do
  for file in "$artifacts/tocsin-$version.linux-$architecture".{tar.gz,images.tar.gz}; do
    [ -f "$file" ] || { echo "$file is missing. Run release.sh and images.sh on $architecture." >&2; exit 1; }
  done
done
packaging/checksums.sh

for architecture in "${architectures[@]}"; do
  docker load --input="$artifacts/tocsin-$version.linux-$architecture.images.tar.gz"
done
for variant in '' -alertmanager; do
  image=$repository$variant:$version
  for architecture in "${architectures[@]}"; do
    docker tag "tocsin$variant:$version-$architecture" "$image-$architecture"
    docker push "$image-$architecture"
  done
  docker buildx imagetools create --tag="$image" "${architectures[@]/#/$image-}"
done

gh release create "v$version" --draft --verify-tag --title="tocsin $version" \
  --notes="CHANGELOG.md lists the changes. The images are \`$repository:$version\` and \`$repository-alertmanager:$version\`." \
  "$artifacts"/*
