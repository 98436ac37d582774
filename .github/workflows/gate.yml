name: gate

on:
  pull_request:
  push:
    branches: [main]
  workflow_call:

permissions:
  contents: read

# A newer commit of a pull request ends the run of the one before. Every commit of main is checked.
concurrency:
  group: gate-${{ github.event.pull_request.number || github.run_id }}
  cancel-in-progress: true

jobs:
  # The gate repeats these checks. This job reports the most common faults within minutes.
  lints:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: rust:1.100-trixie
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: rustup component add rustfmt clippy
      - run: cargo fmt --all --check
      - uses: Swatinem/rust-cache@v2
        with:
          save-if: ${{ github.ref == 'refs/heads/main' }}
      - run: bash .ci/lints

  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: rust:1.100-trixie
      # Tests trace nodes and mount read-only directories. Killed nodes need a reaper.
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Let git read a checkout that belongs to the runner's user
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      # It keeps the built dependencies, and drops the workspace's own crates.
      - uses: Swatinem/rust-cache@v2
        with:
          save-if: ${{ github.ref == 'refs/heads/main' }}
      - run: bash .ci/run
