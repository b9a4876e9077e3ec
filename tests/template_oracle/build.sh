#!/usr/bin/env bash
# Builds target/oracle against Debian's packages of Alertmanager's template library. It unpacks them into a temporary
# directory and installs nothing. Needs Go, and the package lists that tests/peers.sh downloads.
set -euo pipefail
cd "$(dirname "$0")/../.."
repository=$PWD
APT_CONFIG=$(realpath -e "${TOCSIN_PEERS:-target/peers}/apt/apt.conf")
export APT_CONFIG
packages=(
  golang-github-prometheus-alertmanager-dev
  golang-github-prometheus-client-model-dev
  golang-github-prometheus-common-dev
  golang-golang-x-text-dev
  golang-google-protobuf-dev
  golang-gopkg-yaml.v2-dev
)

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get -qq download "${packages[@]/%//sid}"
for deb in *.deb; do dpkg -x "$deb" .; done

# Debian's Go libraries are laid out as a GOPATH.
export GOPATH=$work/usr/share/gocode GO111MODULE=off CGO_ENABLED=0
cp -r "$repository/tests/template_oracle" "$GOPATH/src/oracle"
go build -trimpath -o "$repository/target/oracle" oracle
