# Builds the files of a release for a tag, and keeps them with the run. It publishes nothing.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    # The programs need the builder's glibc or a later one. This one's is older than Debian 12's.
    runs-on: ubuntu-22.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false

      - name: Compare the tag with the version in Cargo.toml
        run: |
          . deploy/lib.sh
          [ "$GITHUB_REF_NAME" = "v$version" ] || die "this commit needs the tag v$version"

      - name: Install the version of Rust that Cargo.toml names
        run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
          rustup toolchain install "$version" --profile minimal
          rustup default "$version"

      # The runner comes with buildah, dpkg-dev and helm.
      - run: deploy/release

      # The tests need a later Python than this runner has.
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version

      - run: PROGRAMS=target/release DIST=target/dist deploy/verify ship -k test_release

      - uses: actions/upload-artifact@v4
        with:
          name: seamlog-${{ github.ref_name }}
          path: target/dist
          if-no-files-found: error
