# Builds the server on macOS, and runs the tests of its files, disks and crash recovery.
name: macOS

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: macos-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: macos-15
    timeout-minutes: 90
    env:
      CARGO_INCREMENTAL: "0"
      RUSTUP_TOOLCHAIN: "1.100"
      STONECROP_BINARY: ${{ github.workspace }}/target/debug/stonecrop
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: cargo check --locked --workspace --all-targets
      - run: cargo test --locked --package env --package disk -- --skip nightly
      - run: cargo build --locked --package stonecrop
      - name: Install the pinned boto3
        run: |
          grep -oE '^[A-Za-z0-9._-]+==[^ ]+' tests/blackbox/requirements.txt > "$RUNNER_TEMP/versions.txt"
          python -m pip install --constraint "$RUNNER_TEMP/versions.txt" boto3
      - run: python scripts/faults/crash-loop --rounds 20
