# Runs each week what CI has no time for, and what can fail without a change of ours.
name: Scheduled

on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  suites:
    strategy:
      fail-fast: false
      matrix:
        # CI runs the whole of default, lint, harness and etcd.
        suites:
          - sim sim-full fuzz
          - docs cluster faults upgrade
          - limits bucket console login costs load
          - kafka
          - ship
    # The test bed of `ship` needs a Debian 12 machine. The variable SHIP_RUNNER names its label.
    runs-on: ${{ matrix.suites == 'ship' && vars.SHIP_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests of upgrades build the last release.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/setup
      - if: matrix.suites == 'ship' && !vars.SHIP_RUNNER
        run: |
          echo "::warning::The tests on the test bed did not run: set the variable SHIP_RUNNER."
          echo "PYTEST_ADDOPTS=-m 'not testbed'" >>"$GITHUB_ENV"
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" deploy/verify ${{ matrix.suites }}
      - if: always()
        run: sudo chown -R "$USER" .
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs of ${{ matrix.suites }}
          path: target/verify

  fresh-seeds:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { simulator: sim, seeds: 10000 }
          - { simulator: sim-full, seeds: 1000 }
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/setup
      - name: Run seeds that no earlier run has had
        run: >
          cargo run --locked --profile sim -p ${{ matrix.simulator }} --features simulated --
          run --seeds ${{ matrix.seeds }} --from $((1000000000 + GITHUB_RUN_NUMBER * 10000))

  newest-rust:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/setup
        with:
          rust: stable
      - run: deploy/demo
      - run: deploy/verify
      - run: deploy/verify lint

  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/setup
      - run: . deploy/lib.sh && need_cargo_tool cargo-deny && cargo deny check advisories
