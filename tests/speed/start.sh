# The commands that measure source this file after deploy/lib.sh.

# start NAME ARGUMENT...: runs NAME.py of this folder, with its results in target/NAME.
start() {
    if is_in -h "$@" || is_in --help "$@"; then usage; fi
    need python3 python3
    if [ -z "${PROGRAMS:-}" ]; then
        need_cargo
        (cd "$root" && cargo build --release --locked)
    fi
    PROGRAMS=$(realpath -m "${PROGRAMS:-$bin}") RESULTS=$target/$1 PYTHONDONTWRITEBYTECODE=1 \
        PYTHONPATH=$root/tests/kafka exec python3 -u "$root/tests/speed/$1.py" "${@:2}"
}
