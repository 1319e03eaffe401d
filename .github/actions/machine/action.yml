name: Prepare the machine
description: Installs what .ci/run itself needs in a Debian container, and restores the tools that it installed before.
inputs:
  cache:
    description: Name of the cache, one for each set of tools
    required: true
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        apt-get update -qq
        apt-get install -qq -y --no-install-recommends python3-pip python3-venv zstd
    - uses: mamba-org/setup-micromamba@v2
      with:
        micromamba-binary-path: /usr/local/bin/micromamba
        init-shell: none
    - uses: actions/cache@v4
      with:
        path: |
          ~/.cache/skein-ci*
          ~/.npm
          /var/tmp/skein-test-agents
        key: ${{ inputs.cache }}-${{ hashFiles('.ci/tools.sh', 'test/releases.txt', 'package-lock.json', 'test/real/install-agents.ts') }}
