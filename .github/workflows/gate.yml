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

  # The README's two commands, as the runner's ordinary user and with only what the runner has.
  newcomer:
    strategy:
      fail-fast: false
      matrix:
        system: [macos-latest, ubuntu-latest]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: npm ci
      - run: npm start
      - run: npm test && npm test -- medium
        env:
          CI: '' # these systems lack programs for some tests, which the summary names
      - name: Require the sandbox
        if: runner.os == 'macOS'
        run: npm run --silent skein -- doctor | jq -e '.findings[] | select(.about == "sandbox") | .state == "fit"'

  oldest-node:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 22.18.0
      - run: npm ci
      - name: Replace the pinned Node
        run: ln -sf "$(command -v node)" node_modules/.bin/node
      - run: npm start
      - run: npm test -- test/features/runs/conflicts.test.ts test/features/fleet/engine/recovery.test.ts
