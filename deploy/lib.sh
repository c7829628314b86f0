# shellcheck shell=bash disable=SC2034 # The scripts read its variables.
# The scripts here and in tests/scripts source these helpers to find and install their tools.

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
script=$(realpath "$0")
target=$(cd "$root" && realpath -ms "${CARGO_TARGET_DIR:-target}")
bin=$target/release
version=$(sed -n 's/^version = "\(.*\)"$/\1/p' "$root/Cargo.toml")
# A release uses the libraries in this folder. The loader may prefer those of a newer compiler,
# which belong to no package, and which the image's loader would not find.
debian_libraries=/lib/$(uname -m)-linux-gnu

say() { printf '%s\n' "$*"; }
die() { printf '%s: %s\n' "${0##*/}" "$*" >&2; exit 1; }
has() { command -v "$1" >/dev/null 2>&1; }
# is_in WORD LIST...: succeeds if the list has the word.
is_in() { printf '%s\n' "${@:2}" | grep -xF -- "$1" >/dev/null; }
# Prints the comment at the top of the running script, and exits.
usage() { sed -n '2,/^set/{/^set/d;s/^# \{0,1\}//;p}' "$script"; exit 0; }

# install_package PACKAGE WHAT: installs the Debian package that brings WHAT. That needs root.
install_package() {
    if [ "$(id -u)" != 0 ] || ! has apt-get; then
        die "$2 is missing: install the package $1 (as root: apt-get install $1) and start again"
    fi
    say "installing $1 (it brings $2)"
    { apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install \
        -o DPkg::Lock::Timeout=300 -y --no-install-recommends "$1"; } >/dev/null ||
        die "cannot install $1: run 'apt-get install $1' and see why"
}

# need COMMAND PACKAGE: installs the Debian package if the command is missing.
need() {
    has "$1" || install_package "$2" "$1"
    has "$1" || die "$2 was installed but brought no $1"
}

# need_release NAME VERSION COMMAND...: stops unless the command prints this version or a later one.
need_release() {
    local have
    have=$("${@:3}" 2>/dev/null | grep -oE '[0-9]+(\.[0-9]+)*' | sed -n 1p) || true
    printf '%s\n' "$2" "$have" | sort -CV ||
        die "$1 is missing or too old: put $1 $2 or later first on your PATH, and start again"
}
need_go() { need_release Go 1.27 go version; }

# Puts the Python of the system tests and the benchmarks first on the PATH.
need_python() {
    local folder
    folder=$("$root/tests/system/support/install" python) || exit
    export PATH=$folder/venv/bin:$PATH PYTHONPYCACHEPREFIX=$target/pycache
    # Without a cache of bytecode, each start of a Python client compiles its library for a second.
    unset PYTHONDONTWRITEBYTECODE
}

# need_unpacked COMMAND PACKAGE: unpacks the Debian package if the command is missing. Installing it
# would start a server.
need_unpacked() {
    if has "$1"; then return 0; fi
    local tools=$target/tools/$1
    if [ ! -x "$tools/usr/bin/$1" ]; then
        has apt-get || die "$1 is missing: install it and start again"
        say "unpacking $1 into $tools; nothing of it is installed or started"
        mkdir -p "$tools"
        (
            cd "$tools" || exit 1
            # With package lists of its own, apt needs no root.
            apt=(apt-get -qq -o "Dir::State::Lists=$tools/apt" -o "Dir::Cache=$tools/apt")
            mkdir -p apt/partial && "${apt[@]}" update && "${apt[@]}" download "$2" &&
                dpkg-deb -x "$2"_*.deb . && rm -r "$2"_*.deb apt
        ) || die "cannot download the package $2: put $1 on your PATH"
    fi
    PATH=$tools/usr/bin:$PATH
}
need_etcd() { need_unpacked etcd etcd-server; }

# need_from_conda COMMAND PACKAGE: installs conda-forge's package if the command is missing.
need_from_conda() {
    local tools=$target/tools/$1
    PATH=$PATH:$tools/bin
    if has "$1"; then return 0; fi
    has micromamba || die "$1 is missing: install it or micromamba, and start again"
    say "installing conda-forge's $2 into $tools"
    micromamba create --yes --quiet --prefix "$tools" --override-channels -c conda-forge "$2"
}

# need_cargo_tool NAME: installs a subcommand of cargo if it is missing. Takes conda-forge's build
# where micromamba is at hand, because compiling it takes minutes.
need_cargo_tool() {
    local tools=$target/tools/$1
    PATH=$PATH:$tools/bin
    if ! has "$1" && has micromamba; then
        need_from_conda "$1" "$1" || say "cannot get conda-forge's $1: compiling it instead"
    fi
    has "$1" || cargo install --locked --debug --root "$tools" "$1"
}

# need_rust_component SUBCOMMAND COMPONENT: has rustup add a subcommand of cargo if it is missing.
need_rust_component() {
    cargo "$1" --version >/dev/null 2>&1 || rustup component add "$2" ||
        die "cargo $1 is missing: run 'rustup component add $2'"
}

# Finds cargo, also in rustup's usual folder, and checks its version.
need_cargo() {
    if ! has cargo && [ -x "$HOME/.cargo/bin/cargo" ]; then PATH=$HOME/.cargo/bin:$PATH; fi
    has cargo || die "cargo is missing: install Rust from https://rustup.rs and open a new shell"
    local wanted have
    wanted=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' "$root/Cargo.toml" | head -n 1)
    have=$(cd "$root" && cargo --version | cut -d ' ' -f 2)
    [ "$(printf '%s\n%s\n' "$wanted" "$have" | sort -V | head -n 1)" = "$wanted" ] ||
        die "cargo $have is too old, $wanted is needed: run 'rustup update stable'"
}
