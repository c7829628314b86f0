# shellcheck shell=bash
# Each script of tests in this folder sources this file, and ends with a call of its arguments.
# tests/system/support/ship.py starts it anew for each of these functions:
#
#     setup           makes what the script's tests share, if it has this function
#     run_test NAME   runs `before_test` and `test_NAME`; any failed command fails the test
#     explain         runs `after_failure`, which prints the state and the logs
#
# WORK names a folder for the script's files, which the test bed sees under the same path. PROGRAMS
# names the programs, and DIST the output of deploy/release.
set -eEuo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../../deploy/lib.sh"
work=${WORK:?run these tests with: deploy/verify ship -k NAME}
cd "$root"
TESTBED=$(realpath -m "${TESTBED:-$target/testbed}")
export TESTBED PATH=$PROGRAMS:$TESTBED/env/bin:$PATH:/usr/sbin
trap 'say "${BASH_SOURCE[0]##*/}:$LINENO: failed: $BASH_COMMAND (in ${FUNCNAME[*]})" >&2' ERR

before_test() { :; }
after_failure() { :; }
explain() { after_failure || true; }

run_test() {
    before_test
    "test_$1"
}

# -- checks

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

# report WHAT SECONDS [GOAL]: gives a time to `deploy/bench ship`. A miss fails no test.
report() { say "$1,$2,${3:-}" >>"$work/times.csv"; }

# -- the test bed and the release

testbed() { "$root/tests/ship/testbed" "$@"; }
run() { testbed run "$@"; }

# bed_up [kube]: starts a new test bed, in place of any that runs.
bed_up() {
    testbed down
    touch "$work/bed"
    testbed up "$@"
}

# shellcheck disable=SC2034 # The scripts read these variables.
find_release() {
    deb=$(say "$DIST"/seamlog_*.deb)
    chart=$DIST/seamlog-$version.tgz
    image=localhost/seamlog:$version
    image_archive=$DIST/seamlog-$version-image.tar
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

# -- a disk that fails

# fail_disk PID: fails each write to a file and each sync of a process with EIO, until `heal_disk`.
# strace needs no mount, so the supervisor's files stay as we ship them.
fail_disk() {
    local calls=pwrite64,pwritev,pwritev2,fsync,fdatasync
    # shellcheck disable=SC2016 # The inner shell expands these.
    run setsid -f sh -c 'echo $$ >"$0" && exec "$@"' "$work/strace.pid" strace -qq -f -p "$1" \
        -o "$work/strace.log" -e "trace=$calls" -e "inject=$calls:error=EIO"
}

heal_disk() { run kill "$(<"$work/strace.pid")"; }

# finds_failed_disk SEAM NODE
finds_failed_disk() { grep "the disk of $2 has failed" <<<"$("$1" status || true)"; }

# disk_restarts_are PID COUNT: fails also if that process has ended.
disk_restarts_are() {
    run nsenter -t "$1" -n curl -fsS -m 5 --noproxy '*' http://127.0.0.1:7201/metrics |
        grep -x "segd_disk_restarts $2"
}

# check_failed_disk SEAM NODE PID: checks that a node outlasts a failure of its disk under one
# process id, so without its supervisor. SEAM is a function that runs `seam`. The probe must run.
check_failed_disk() {
    fail_disk "$3"
    wait_for 60 finds_failed_disk "$1" "$2"
    sleep 15 # The disk fails for longer than the node's first backoff.
    probe_flows
    wait_for 30 finds_failed_disk "$1" "$2"
    disk_restarts_are "$3" 0
    heal_disk
    wait_for 120 disk_restarts_are "$3" 1
    wait_for 180 "$1" status --check
    probe_flows
}

# -- the stall probe

# No busy machine explains a stall of this length.
hang_s=30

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

# Waits until the reader has a new record of each key. While a process is away, this shows that
# clients go on without it.
probe_flows() {
    local deadline=$((SECONDS + hang_s))
    rm "$probe_dir/flowing"
    until [ -e "$probe_dir/flowing" ]; do
        kill -0 "$probe_pid" 2>/dev/null || fail "the probe has ended"
        [ $SECONDS -lt $deadline ] || fail "no records flow after $hang_s s"
        sleep 0.1
    done
}

# probe_stop planned|failure|outage: reports the longest stall, and fails after a hang, a client's
# error or a wrong record. A planned operation must not even cause an error that the reader
# outlasts. In an outage the whole cluster was down, so the stall has no bound.
probe_stop() {
    local stall details
    local -A goal_s=([planned]=1 [failure]=5 [outage]='')
    rm "$probe_dir/writing"
    wait "$probe_pid" || fail "the probe found a fault"
    read -r stall details <"$probe_dir/result"
    say "longest stall: $stall $details"
    report stall "$stall" "${goal_s[$1]}"
    [ "$1" = outage ] || [ "${stall%.*}" -lt "$hang_s" ] ||
        fail "clients stalled for $stall $details"
    [ "$1" != planned ] || ! grep '^seam: ' "$probe_dir/warnings" || fail "the reader saw an error"
}
