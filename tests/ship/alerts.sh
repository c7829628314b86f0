# shellcheck shell=bash disable=SC2034,SC2154 # It shares variables with lib.sh and the script.
# A script sources this file after lib.sh, to check that an operation raises no alert.

# alerts_start kube NAMESPACE | static ROLE=HOST:PORT...: starts a Prometheus with the shipped
# rules, on the test bed if the script has one. Waits for the first scrapes, and sets $alerts_url.
alerts_start() {
    local place=()
    [ ! -e "$work/bed" ] || place=(run)
    alerts_dir=$(mktemp -d "$work/alerts-XXXXXX")
    touch "$alerts_dir/writing"
    "${place[@]}" "$root/tests/ship/monitor" "$alerts_dir" "$@" 2>"$alerts_dir/errors" &
    alerts_pid=$!
    until [ -s "$alerts_dir/url" ]; do
        kill -0 $alerts_pid 2>/dev/null || fail "$(<"$alerts_dir/errors")"
        sleep 0.1
    done
    alerts_url=$(<"$alerts_dir/url")
}

# alerts_stop [SECONDS]: fails if an alert has fired, or is still pending after this time. Call it
# while the cluster runs.
alerts_stop() {
    say "${1:-120}" >"$alerts_dir/patience"
    rm "$alerts_dir/writing"
    wait "$alerts_pid" || { cat "$alerts_dir/errors" >&2 && return 1; }
}
