# Runs .ci/run, .ci/run --release, and the demo on macOS. On a version tag, also builds and publishes a release. See docs/dev/releasing.md.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 3 * * 0"

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

defaults:
  run:
    shell: bash

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        arguments: ["", --release variants, --release advisories packaging performance fuzzing macos, --release long]
        # The soaks take hours, so they run only for tags and on the schedule.
        soaks: ["${{ github.ref_type == 'tag' || github.event_name == 'schedule' }}"]
        exclude:
          - {arguments: --release long, soaks: false}
    runs-on: ubuntu-24.04
    container:
      image: rust:1.95-bookworm
      # The tests create mount and network namespaces.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/cache@v4
        with:
          key: cargo-1.95-${{ strategy.job-index }}-${{ hashFiles('Cargo.lock', 'Cargo.toml') }}
          restore-keys: cargo-1.95-${{ strategy.job-index }}-
          path: |
            /usr/local/cargo/registry
            target/debug
      # The checkout belongs to the runner's user, and .ci/lint runs git as root.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run ${{ matrix.arguments }}

  macos:
    runs-on: macos-15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install 1.95 --profile minimal
      - run: cargo +1.95 run --locked -- demo </dev/null

  packages:
    if: github.ref_type == 'tag'
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: packaging/version.sh "$GITHUB_REF_NAME"
      - run: apt-get -qq update && apt-get -qq install -y --no-install-recommends dnsmasq-base iproute2 python3 rpm systemd valgrind
      - run: rustup component add llvm-tools
      - run: packaging/build.sh
      - run: packaging/release.sh
      - name: Install, upgrade and remove the packages
        run: packaging/packages.sh 2 && packaging/check.sh
      - uses: actions/upload-artifact@v4
        with:
          name: release-packages-${{ matrix.runner }}
          path: target/artifacts/tocsin*
          if-no-files-found: error

  images:
    if: github.ref_type == 'tag'
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: packaging/version.sh "$GITHUB_REF_NAME"
      - run: packaging/images.sh
      - uses: actions/upload-artifact@v4
        with:
          name: release-images-${{ matrix.runner }}
          path: target/artifacts/tocsin*
          if-no-files-found: error

  publish:
    needs: [test, macos, packages, images]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          pattern: release-*
          merge-multiple: true
          path: target/artifacts
      - run: docker login ghcr.io --username="$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
      - run: packaging/publish.sh "ghcr.io/$GITHUB_REPOSITORY"
