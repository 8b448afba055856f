# Tests each pull request. Runs on main fill the caches that pull requests start from.
name: Tests
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
concurrency:
  group: tests-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  # What a newcomer runs. The other job compiles all tiers together, so it would miss a quick test that needs another tier.
  quick:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: Swatinem/rust-cache@v2
      - run: make test

  all:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # .ci/run installs Debian packages, and bubblewrap needs the right to create namespaces.
    container:
      image: rust:1.95-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@v6
        with: { go-version: "1.26", cache: false }
      - uses: actions/setup-node@v5
        with: { node-version: 22 }
      - uses: Swatinem/rust-cache@v2
      - uses: actions/cache@v4
        with:
          path: ~/.cache/solar-controller/tools
          key: tools-${{ hashFiles('tests/tools/build.sh', 'tests/tools/*/go.mod') }}
      - run: CI_TARGET_DIR=$PWD/target .ci/run
