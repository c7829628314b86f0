# .ci/run decides what is checked, so that you can run the same checks on your own machine.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  verify:
    # The suite `faults` needs sudo, network namespaces and FUSE, so the job uses no container.
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false

      - uses: ./.github/setup

      # Each run starts from the newest cache with the same dependencies, and saves its own.
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cargo/registry
            ~/.cache/seamlog/ci
          key: ci-${{ hashFiles('Cargo.toml', 'Cargo.lock') }}-${{ github.sha }}
          restore-keys: ci-${{ hashFiles('Cargo.toml', 'Cargo.lock') }}-

      - run: .ci/run

      - name: Take back the files that root made, so that the cache can read them
        run: sudo chown -R "$USER" ~/.cargo

      - name: Keep the logs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: ~/.cache/seamlog/ci/target/verify
