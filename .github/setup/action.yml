name: Set up
description: Installs Rust, and the programs that the tests cannot install without root.

inputs:
  rust:
    description: The toolchain. By default it is the version that Cargo.toml names.

runs:
  using: composite
  steps:
    - shell: bash
      env:
        WANTED: ${{ inputs.rust }}
      run: |
        version=${WANTED:-$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)}
        rustup toolchain install "$version" --profile minimal --component rustfmt,clippy
        rustup default "$version"
        sudo apt-get update && sudo apt-get install --yes iproute2 nftables kcat python3-venv

    - uses: mamba-org/setup-micromamba@v2
