# Each judge in this folder sources this file. A judge is a script that tries shipped files on the
# programs that users run them with. It defines its tests, and then calls `run_tests`.
#
#     PROGRAMS=DIR   takes ready programs in place of a release build
#     DIST=DIR       takes the ready output of deploy/release
#     KEEP=1         leaves the test bed running at the end
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../../deploy/lib.sh"
TESTBED=$(realpath -m "${TESTBED:-$target/testbed}")
PROGRAMS=${PROGRAMS:+$(realpath "$PROGRAMS")} DIST=${DIST:+$(realpath "$DIST")}
export TESTBED PATH=$TESTBED/env/bin:$PATH:/usr/sbin
# This folder has the judge's logs and files. The test bed sees it under the same path.
work=$target/ship/${script##*/}
cd "$root"
exec {screen}>&1

# -- checks

# note TEXT: prints to the screen and to the test's log. All other output goes only to the log.
note() { say "$*" >&2 && say "    $*" >&$screen; }
fail() { say "FAILED: $*" >&2 && exit 1; }
# same EXPECTED ACTUAL
same() { [ "$1" = "$2" ] || fail "expected '$1', got '$2'"; }

# wait_for SECONDS COMMAND...: repeats the command until it succeeds.
wait_for() {
    local deadline=$((SECONDS + $1)) last_output=$work/wait-$BASHPID
    until "${@:2}" &>"$last_output"; do
        [ $SECONDS -lt $deadline ] || fail "'${*:2}' still fails after $1 s: $(<"$last_output")"
        sleep 0.5
    done
    rm -f "$last_output"
}

# refused PATTERN COMMAND...: expects the command to fail, and to print a match of the pattern.
refused() {
    local output
    if output=$("${@:2}" 2>&1); then fail "'${*:2}' was not refused: $output"; fi
    grep -E -- "$1" <<<"$output" || fail "'${*:2}' failed without '$1': $output"
}

# -- the test bed and the release

testbed() { "$root/tests/ship/testbed" "$@" {screen}>&-; }
run() { testbed run "$@"; }
bed_down() { testbed down && rm -f "$work/bed"; }

# bed_up [kube]: starts a new test bed, in place of any that runs.
bed_up() {
    [ "$(id -u)" = 0 ] || fail "the test bed makes namespaces and mounts: run this as root"
    testbed install
    testbed down
    touch "$work/bed"
    testbed up "$@"
}

# Sets the paths of the release's files, and puts the programs of its tarball on the PATH.
need_release() {
    dist=${DIST:-$work/dist}
    [ -n "$DIST" ] || deploy/release --out "$dist" ${PROGRAMS:+--programs "$PROGRAMS"}
    (cd "$dist" && sha256sum --check SHA256SUMS)
    deb=$(say "$dist"/seamlog_*.deb) chart=$dist/seamlog-$version.tgz
    image=localhost/seamlog:$version image_archive=$dist/seamlog-$version-image.tar
    programs=$work/programs PATH=$work/programs:$PATH
    mkdir -p "$programs"
    tar -xf "$dist/seamlog-$version"-linux-*.tar.gz -C "$programs" --strip-components 1
}

# kafka_round_trip BOOTSTRAP [FOLDER]: writes and reads all partitions of a new topic with kcat.
# FOLDER has the client's files for mutual TLS.
kafka_round_trip() {
    local kcat=(run timeout 60 kcat -b "$1" -t "kafka-$RANDOM")
    [ $# = 1 ] || kcat+=(-X security.protocol=ssl -X ssl.endpoint.identification.algorithm=https
        -X "ssl.ca.location=$2/ca.crt" -X "ssl.certificate.location=$2/client-1.crt"
        -X "ssl.key.location=$2/client-1.key")
    seq 100 | sed 's/.*/&:&/' | "${kcat[@]}" -P -K :
    same "$(seq 100)" "$("${kcat[@]}" -C -eq | sort -n)"
}

# check_access ADMIN APPLICATION MONITOR: checks that a new cluster tells its three clients apart.
# Each argument is a function that runs `seam` as that client.
check_access() {
    same enforce "$("$1" access status --json | jq -r .mode)"
    "$2" topic create private
    seq 10 | "$2" produce private
    same "$(seq 4)" "$("$2" consume private --group readers --count 4)"
    refused CN=client-1 "$2" acl add --principal 'User:*' --operation all --cluster
    refused CN=client-1 "$2" nodes drain segd-1
    "$3" status --wait 2m
    "$3" metrics | grep 'lag.*readers.* 6'
    refused CN=monitor "$3" consume private
    refused CN=monitor "$3" topic delete private --yes
    "$1" topic delete private --yes
}

# -- the stall probe

# probe_start CLIENT_TOML [PREFIX...]: starts a producer and a reader of the new topic $probe_topic
# on the test bed, and returns when records flow. PREFIX, such as `nsenter`, runs each `seam`.
probe_start() {
    # Flush the files that the test bed has copied, so that the nodes' syncs do not wait for them.
    sync
    probe_topic=probe-${EPOCHREALTIME//[.,]/}
    probe_dir=$work/$probe_topic
    mkdir "$probe_dir" && touch "$probe_dir/writing"
    run "$root/tests/ship/probe" "$probe_dir" "$probe_topic" "${@:2}" seam --config "$1" \
        >"$probe_dir/result" &
    probe_pid=$!
    until [ -e "$probe_dir/flowing" ]; do
        kill -0 $probe_pid 2>/dev/null || fail "the probe did not start"
        sleep 0.1
    done
}

# probe_stop SECONDS|none: fails after a longer stall, a client's error or a wrong record.
# A planned operation has the limit 1. It must not even cause an error that the reader outlasts.
probe_stop() {
    local stall details
    rm "$probe_dir/writing"
    wait $probe_pid || fail "the probe found a fault"
    read -r stall details <"$probe_dir/result"
    say "$stall" >>"$work/stalls"
    say "longest stall: $stall $details"
    [ "$1" = none ] || awk "BEGIN { exit !($stall <= $1) }" ||
        fail "the limit is $1 s, and clients stalled for $stall $details"
    [ "$1" != 1 ] || ! grep '^seam: ' "$probe_dir/warnings" || fail "the reader saw an error"
}

# -- tests

call_if_defined() { if declare -F "$1" >/dev/null; then "$1"; fi; }
show_log() { tail -n 20 "$work/$1.log" | sed 's/^/    /' && say "    The log is $work/$1.log"; }

# run_tests "NAME..." [--list | NAME...]: runs the chosen tests, or all. The test a-b is the
# function test_a_b. The judge may also define `setup`, `before_test` and `after_failure`.
run_tests() {
    local all_tests=($1) test
    shift
    if [ "${1:-}" = --list ]; then printf '%s\n' "${all_tests[@]}" && return; fi
    [ $# -gt 0 ] || set -- "${all_tests[@]}"
    for test; do
        is_in "$test" "${all_tests[@]}" || die "'$test' is no test. Choose: ${all_tests[*]}"
    done
    rm -rf "$work" && mkdir -p "$work"
    tests_chosen=$# tests_passed=0 setting_up=1
    trap end_tests EXIT
    trap 'exit 130' INT TERM
    call_if_defined setup &>"$work/setup.log"
    setting_up=
    for test; do run_test "$test"; done
    [ $tests_passed = $tests_chosen ]
}

run_test() {
    local began=$SECONDS code verdict=FAILED stall
    : >"$work/stalls"
    # Bash ignores `set -e` inside a condition, so the test must not stand in one.
    set +e
    (
        set -eE
        trap 'say "${BASH_SOURCE[0]##*/}:$LINENO: failed: $BASH_COMMAND" >&2' ERR
        call_if_defined before_test
        "test_${1//-/_}"
    ) </dev/null &>"$work/$1.log"
    code=$?
    set -e
    rm -f "$work"/probe-*/writing
    [ $code != 0 ] || verdict=ok tests_passed=$((tests_passed + 1))
    stall=$(LC_ALL=C sort -n "$work/stalls" | tail -n 1)
    printf '%-6s %-28s %4d s%s\n' $verdict "$1" $((SECONDS - began)) \
        "${stall:+   longest stall $stall s}"
    [ $code != 0 ] || return 0
    show_log "$1"
    (call_if_defined after_failure) &>>"$work/$1.log" || true
}

# A test that did not run counts as failed.
end_tests() {
    exec >&$screen 2>&1
    if [ -n "$setting_up" ]; then say "FAILED setup" && show_log setup; fi
    rm -f "$work"/probe-*/writing
    if [ -e "$work/bed" ] && [ -z "${KEEP:-}" ]; then bed_down; fi
    say "$tests_passed passed, $((tests_chosen - tests_passed)) failed"
}
