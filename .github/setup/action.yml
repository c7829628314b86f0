name: Set up
description: Installs the languages, and the programs that the tests cannot install without root.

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
        sudo apt-get update && sudo apt-get install --yes iproute2 nftables kcat

    - uses: actions/setup-python@v6
      with:
        python-version-file: .python-version
    - uses: actions/setup-go@v6
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: "25"
    - uses: actions/setup-node@v6
      with:
        node-version: "26"
    - uses: stCarolas/setup-maven@v5
      with:
        maven-version: 3.10.3
    - uses: mamba-org/setup-micromamba@v2
