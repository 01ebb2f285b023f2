# `.ci/run nightly` defines all checks. This workflow only starts it.
name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    # See ci.yml for the choice of the container.
    container:
      image: rust:1.95-bookworm
      options: --init --privileged
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      # The JavaScript SDK needs Node 20 or newer, and Debian 12 has Node 18.
      - uses: actions/setup-node@v4
        with:
          node-version: 22
      - run: .ci/run nightly
