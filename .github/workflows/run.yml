# One run of .ci/run, for the jobs of ci.yml.
name: Run

on:
  workflow_call:
    inputs:
      arguments:
        type: string
        default: ""

defaults:
  run:
    shell: bash

jobs:
  run:
    runs-on: ubuntu-24.04
    container:
      image: rust:1.100-bookworm
      # The tests create mount and network namespaces. The instruction counts need more than Docker's 64 MB in /dev/shm.
      options: --privileged --init --shm-size=1g
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # The builds of actions/setup-python need a newer glibc than this image has.
      - name: Install Python
        run: |
          micromamba create -qy -p /opt/python -c conda-forge "python=$(<.python-version)"
          mkdir /opt/python/path
          ln -s "/opt/python/bin/python$(<.python-version)" /opt/python/bin/python3 /opt/python/path
          echo /opt/python/path >>"$GITHUB_PATH"
      - uses: actions/cache@v4
        with:
          key: cargo-1.100-${{ inputs.arguments }}-${{ hashFiles('Cargo.lock', 'Cargo.toml') }}
          restore-keys: cargo-1.100-${{ inputs.arguments }}-
          path: |
            /usr/local/cargo/registry
            target/debug
      # The checkout belongs to the runner's user, and .ci/lint runs git as root.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run ${{ inputs.arguments }}
