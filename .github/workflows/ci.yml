# .ci/run defines all checks. This workflow only starts it.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    # The image has the pinned compiler. It runs as root, which lets .ci/run install the clients.
    container:
      image: rust:1.100-bookworm
      # Tests mount file systems, and need an init process that reaps their servers.
      options: --init --privileged
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      # Debian's Python and Node.js are too old, and setup-python has no builds for Debian. uv reads .python-version.
      - uses: astral-sh/setup-uv@v9.0.0
      - run: uv python install && dirname "$(uv python find)" >> "$GITHUB_PATH"
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: .ci/run
