#!/usr/bin/env bash
# Fills DIRECTORY/share, which the guest mounts at /share: the static binary and both debs from target/packages, a part of the checkout, and
# stand-ins for the images that the guest cannot pull. Needs TOCSIN_PEERS, and a guest from build_guest.sh.
# TOCSIN_OLD_DEB can name the deb of 0.12.0. Otherwise the upgrade starts from the current deb, repacked in that release's layout.
#
#   tests/deployment/share.sh DIRECTORY [PROGRAM...]    the programs become /share/bin
set -euo pipefail
work=$(realpath "$1")
share=$work/share
checkout=$share/checkout
cd "$(dirname "$0")/../.."

# Copies the libraries of the program $1, if it has any, into the root filesystem $2.
copy_libraries() {
  { ldd "$1" | grep -o '/[^ ]*' || true; } | xargs -r cp -L --parents -t "$2"
}

# The guest cannot compile, so the Dockerfile's build stage only copies what it would have produced.
replace_build_stage() {
  local stage=$checkout/stage file
  install -D target/packages/tocsin "$stage/src/target/packages/tocsin"
  install -D -m 644 -t "$stage/src/target/notices" LICENSE NOTICE
  mkdir "$stage/src/target/data"
  for file in etc/ssl/certs/ca-certificates.crt usr/share/doc/ca-certificates/copyright; do
    install -D -m 644 "$work/root/$file" "$stage/$file"
  done
  sed -i '/^FROM rust/,/^$/c FROM scratch AS build\nCOPY stage /\n' "$checkout/packaging/Dockerfile"
}

# Writes NAME.tar for `docker load`, with BusyBox and one program: save_image NAME TAG PROGRAM COMMAND-AS-JSON
save_image() {
  local name=$1 image=$work/image root=$work/image/root templates digest
  install -D "$3" "$root/bin/$name"
  install "$work/root/usr/bin/busybox" "$root/bin/kill"
  install -d -o 65534 -g 65534 "$root/$name"
  copy_libraries "$3" "$root"
  # Debian's builds read their templates from here.
  templates=$(dirname "$3")/../share/prometheus
  mkdir -p "$root/usr/share"
  cp -r "$templates" "$root/usr/share"

  tar -cf "$image/layer.tar" -C "$root" .
  digest=$(sha256sum "$image/layer.tar" | cut -d ' ' -f 1)
  cat >"$image/config.json" <<JSON
{"architecture": "amd64", "os": "linux", "rootfs": {"type": "layers", "diff_ids": ["sha256:$digest"]},
 "config": {"User": "65534:65534", "WorkingDir": "/$name", "Env": ["PATH=/bin"], "Entrypoint": ["/bin/$name"], "Cmd": $4}}
JSON
  echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$2\"], \"Layers\": [\"layer.tar\"]}]" >"$image/manifest.json"
  tar -cf "$share/$name.tar" -C "$image" manifest.json config.json layer.tar
  rm -r "$image"
}

# Until 0.12.0, the deb had two conffiles.
repack_as_old_deb() {
  local root=$work/old-deb
  dpkg-deb --raw-extract "$share/tocsin-1.deb" "$root"
  install -D -m 644 packaging/templates/prometheus.yml "$root/etc/tocsin/prometheus.yml"
  install -D -m 644 packaging/templates/default "$root/etc/default/tocsin"
  printf '%s\n' /etc/default/tocsin /etc/tocsin/prometheus.yml >"$root/DEBIAN/conffiles"
  sed -i 's/^Version: .*/Version: 0.12.0-1/' "$root/DEBIAN/control"
  dpkg-deb --root-owner-group -Znone --build "$root" "$share/tocsin-old.deb"
  rm -r "$root"
}

newest_peer() { printf '%s\n' "$TOCSIN_PEERS/$1"_*/usr/bin/"$1" | sort -V | tail -n 1; }
tag_of() { grep -o "prom/$1:.*" examples/compose/compose.yml; }

rm -rf "$share"
mkdir -p "$checkout" "$share/bin"
cp -r --parents packaging examples tests/deployment "$checkout"
sed -i '/routing_key/a \        url: http://hooks.example.org/pager' "$checkout/examples/compose/alertmanager/alertmanager.yml"
replace_build_stage

cp target/packages/tocsin "$share"
for revision in 1 2; do
  cp "target/packages/tocsin_$(packaging/version.sh)-${revision}_amd64.deb" "$share/tocsin-$revision.deb"
done
if [ -n "${TOCSIN_OLD_DEB:-}" ]; then cp "$TOCSIN_OLD_DEB" "$share/tocsin-old.deb"; else repack_as_old_deb; fi
for program in "${@:2}"; do
  cp "$(command -v "$program")" "$share/bin"
done

save_image prometheus "$(tag_of prometheus)" "$(newest_peer prometheus)" '[]'
save_image alertmanager "$(tag_of alertmanager)" "$(newest_peer prometheus-alertmanager)" '[]'
save_image sleep example.org/pause:1 "$work/root/usr/bin/busybox" '["1000000"]'
chmod -R a+rX "$share"
