#!/usr/bin/env bash
# Packs what build.sh has built as a deb and an rpm, in target/packages. Needs Debian, Python and rpmbuild (Debian's `rpm`).
#
#   packaging/packages.sh [REVISION]
#
# The deb's maintainer is who builds it, by Debian's variables DEBFULLNAME and DEBEMAIL.
set -euo pipefail
cd "$(dirname "$0")/.."
revision=${1:-1}
maintainer="${DEBFULLNAME:-The tocsin authors}${DEBEMAIL:+ <$DEBEMAIL>}"
version=$(packaging/version.sh)
packages=$PWD/target/packages
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# With this profile it shares the build of the tests.
cargo run -q --locked --profile test --example manual -- "$work/manual"
"$packages/tocsin" completion bash >"$work/manual/tocsin.bash"
"$packages/tocsin" completion fish >"$work/manual/tocsin.fish"
"$packages/tocsin" completion zsh >"$work/manual/_tocsin"
packaging/third_party.py

# What both hold.
root=$work/root
put() { install -D -m "$1" "$2" "$root/$3"; }
put 755 "$packages/tocsin" usr/bin/tocsin
put 755 examples/alert-on-failure usr/bin/alert-on-failure
put 644 packaging/tocsin.service usr/lib/systemd/system/tocsin.service
put 644 packaging/tocsin.socket usr/lib/systemd/system/tocsin.socket
install -d "$root/etc/tocsin"
put 755 packaging/setup.sh usr/share/tocsin/setup.sh
for template in packaging/templates/*; do
  put 644 "$template" "usr/share/tocsin/templates/$(basename "$template")"
done
put 644 "$work/manual/tocsin.bash" usr/share/bash-completion/completions/tocsin
put 644 "$work/manual/tocsin.fish" usr/share/fish/vendor_completions.d/tocsin.fish
put 644 LICENSE usr/share/doc/tocsin/copyright
put 644 NOTICE usr/share/doc/tocsin/NOTICE
put 644 "$packages/THIRD-PARTY-LICENSES" usr/share/doc/tocsin/THIRD-PARTY-LICENSES
put 644 docs/runbooks.md usr/share/doc/tocsin/runbooks.md
put 644 prometheus.yml.example usr/share/doc/tocsin/prometheus.yml.example
for schema in schemas/*.json src/api/v1/openapi.json; do
  put 644 "$schema" "usr/share/tocsin/schemas/$(basename "$schema")"
done
for page in "$work"/manual/*.1; do
  gzip -9n "$page"
  put 644 "$page.gz" "usr/share/man/man1/$(basename "$page").gz"
done
for example in examples/*.rules.yml examples/grafana.json; do
  put 644 "$example" "usr/share/doc/tocsin/$(basename "$example")"
done

# Debian and Fedora look for zsh's in different places.
cp -a "$root" "$work/deb"
install -D -m 644 "$work/manual/_tocsin" "$work/deb/usr/share/zsh/vendor-completions/_tocsin"
install -D -m 644 "$work/manual/_tocsin" "$root/usr/share/zsh/site-functions/_tocsin"

mkdir "$work/deb/DEBIAN"
install -m 755 packaging/deb/{postinst,prerm,postrm} "$work/deb/DEBIAN/"
sed -e "s/@VERSION@/$version-$revision/" -e "s/@ARCHITECTURE@/$(dpkg --print-architecture)/" \
  -e "s/@MAINTAINER@/${maintainer//\//\\/}/" -e "s/@SIZE@/$(du -sk "$root" | cut -f 1)/" packaging/deb/control >"$work/deb/DEBIAN/control"
dpkg-deb --root-owner-group -Zxz -z3 --build "$work/deb" "$packages"

rpmbuild -bb --quiet --define "_topdir $work/rpm" --define "_rpmdir $packages" \
  --define '_build_name_fmt %%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm' --define "staged $root" \
  --define "package_version $version" --define "package_release $revision" packaging/tocsin.spec

cd "$packages"
sha256sum tocsin ./*.deb ./*.rpm | sed 's|\./||' >SHA256SUMS
