# deploy/verify sources this file to run the steps of its suites, and to count their results.

logs=$target/verify
passed=0 failed=0 rows=()

# step NAME COUNTER COMMAND...: runs the command, and has COUNTER count the checks in its output.
# It fails if any check has failed.
step() {
    local name=$suite-$1 counter=$2 began=$SECONDS code ok bad
    shift 2
    mkdir -p "$logs"
    say "" && say "== $name: $*"
    "$@" 2>&1 | tee "$logs/$name.log"
    code=${PIPESTATUS[0]}
    read -r ok bad < <("$counter" "$code" "$logs/$name.log")
    passed=$((passed + ok)) failed=$((failed + bad))
    rows+=("$name" $((SECONDS - began)) "$ok" "$bad")
    [ "$bad" = 0 ]
}

# run_tests NAME PROFILE CARGO_FLAGS... [-- FILTERS...]: runs tests as a step. A filter is a part of
# a test's name, with `--skip` before it to leave such tests out.
run_tests() {
    if has cargo-nextest; then
        step "$1" count_nextest cargo nextest run --config-file tests/scripts/nextest.toml \
            --locked --cargo-profile "${@:2}"
    else
        step "$1" count_libtest cargo test --no-fail-fast --locked --profile "${@:2}"
    fi
}

print_steps() {
    say "" && say "Logs: $logs"
    printf '%-22s %5d s   %d passed, %d failed\n' "${rows[@]}"
    printf '%-22s %5d s\n' total "$SECONDS"
}

# A counter takes an exit code and a log file, and prints "PASSED FAILED".

count_one() { [ "$1" = 0 ] && say "1 0" || say "0 1"; }

# cargo-nextest: "Summary [ 1.2s] 30 tests run: 29 passed (1 slow), 1 failed, 7 skipped". It also
# calls the tests of other suites skipped, so here only `tidy` finds ignored tests.
count_nextest() {
    local summary
    summary=$(grep -E 'Summary \[.*tests? run:' "$2" | tail -n 1)
    settle "$1" "$(total "$summary" passed)" "$(total "$summary" '(failed|timed out|exec failed)')"
}

# cargo test: one "test result: ok. 12 passed; 0 failed; 0 ignored; ..." for each program.
count_libtest() {
    local lines
    lines=$(grep -E '^test result:' "$2")
    settle "$1" "$(total "$lines" passed)" "$(total "$lines" '(failed|ignored)')"
}

# A judge in tests/ship, tests/kafka, tests/bucket or tests/speed: "5 passed, 1 failed".
count_summary() {
    local line
    line=$(grep -E '^[0-9]+ passed, ' "$2" | tail -n 1)
    settle "$1" "$(total "$line" passed)" "$(total "$line" failed)"
}

total() { grep -oE "[0-9]+ $2" <<<"$1" | awk '{ sum += $1 } END { print sum + 0 }'; }

# settle CODE PASSED FAILED: also counts a step without tests, or a bad exit code, as a failure.
settle() {
    local bad=$3
    if [ "$2" = 0 ] && [ "$bad" = 0 ]; then say "no test ran" >&2 && bad=1; fi
    if [ "$1" != 0 ] && [ "$bad" = 0 ]; then bad=1; fi
    say "$2 $bad"
}
