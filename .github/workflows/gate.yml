name: Gate

on: [push, pull_request]

permissions:
  contents: read

concurrency:
  group: gate-${{ github.ref }}
  cancel-in-progress: true

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container:
      image: node:24-bookworm
      # The tests create namespaces and mounts, and leave killed processes for an init process to reap.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: ./.github/actions/machine
        with:
          cache: gate
      - run: .ci/run
