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
      image: rust:1.95-bookworm
      # Tests mount file systems, and need an init process that reaps their servers.
      options: --init --privileged
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # The JavaScript SDK needs Node 20 or newer, and Debian 12 has Node 18.
      - uses: actions/setup-node@v4
        with:
          node-version: 22
      - run: .ci/run
