name: Full suite and interoperability

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    strategy:
      fail-fast: false
      matrix:
        tier: [full, interop]
        capability: [core, runs, watch, fleet, cluster, llm, memory, mesh, surfaces]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: node:24-bookworm
      # The tests create namespaces and mounts, and leave killed processes for an init process to reap.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0 # the rolling upgrade builds the previous release
      - uses: ./.github/actions/machine
        with:
          cache: ${{ matrix.capability }}
      - run: .ci/run ${{ matrix.tier }} ${{ matrix.capability }}
