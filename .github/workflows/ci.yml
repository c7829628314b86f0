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

      - name: Install the version of Rust that Cargo.toml names
        run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
          rustup toolchain install "$version" --profile minimal --component rustfmt,clippy
          rustup default "$version"

      - name: Install kcat, and the tools that break links
        run: sudo apt-get update && sudo apt-get install --yes iproute2 nftables kcat

      - uses: actions/cache@v4
        with:
          path: |
            ~/.cargo/bin/cargo-deny
            ~/.cargo/registry
            ~/.cache/seamlog/target
          key: ${{ runner.os }}-${{ hashFiles('Cargo.toml', 'Cargo.lock') }}

      - run: .ci/run

      - name: Take back the files that root made, so that the cache can read them
        run: sudo chown -R "$USER" ~/.cache/seamlog ~/.cargo

      - name: Keep the logs
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs
          path: ~/.cache/seamlog/target/verify
