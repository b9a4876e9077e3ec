# Runs .ci/run, .ci/run --release, and the demo on macOS. On a version tag, also builds and publishes a release. Started by hand,
# it builds the same files, and publishes only for a tag. See docs/dev/releasing.md.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  workflow_dispatch:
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
    uses: ./.github/workflows/run.yml

  release-tests:
    strategy:
      fail-fast: false
      matrix:
        parts: [variants, packaging performance fuzzing macos arm64 advisories]
    uses: ./.github/workflows/run.yml
    with:
      arguments: --release ${{ matrix.parts }}

  slow-tests:
    if: github.ref_type == 'tag' || github.event_name == 'schedule'
    strategy:
      fail-fast: false
      matrix:
        parts: [long, deployment]
    uses: ./.github/workflows/run.yml
    with:
      arguments: --release ${{ matrix.parts }}

  macos:
    runs-on: macos-15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install 1.100 --profile minimal
      - run: cargo +1.100 run --locked -- demo </dev/null

  packages:
    if: github.ref_type == 'tag' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --shm-size=1g
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - if: github.ref_type == 'tag'
        run: packaging/version.sh "$GITHUB_REF_NAME"
      - run: apt-get -qq update && apt-get -qq install -y --no-install-recommends iproute2 python3 rpm systemd valgrind
      - run: rustup component add llvm-tools
      - run: packaging/build.sh
      - run: packaging/release.sh
      - name: Install, upgrade and remove the packages
        run: packaging/packages.sh 2 && packaging/check.sh
        env:
          TOCSIN_PGO: "off" # for the Dockerfile's build, which the check repeats
      - uses: actions/upload-artifact@v4
        with:
          name: release-packages-${{ matrix.runner }}
          path: target/artifacts/tocsin*
          if-no-files-found: error

  images:
    if: github.ref_type == 'tag' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - if: github.ref_type == 'tag'
        run: packaging/version.sh "$GITHUB_REF_NAME"
      - run: packaging/images.sh
      - uses: actions/upload-artifact@v4
        with:
          name: release-images-${{ matrix.runner }}
          path: target/artifacts/tocsin*
          if-no-files-found: error

  publish:
    if: github.ref_type == 'tag'
    # The release is a draft, so the owner can weigh the other jobs' results.
    needs: [test, packages, images]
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
