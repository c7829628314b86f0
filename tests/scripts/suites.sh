# deploy/verify sources this file for its suites. Each has a row in the list and a function.
# The functions read `length` (short, normal or full), `profile`, and the programs' folder `bin`.

list_suites() {
    cat <<'LIST'
suite     minutes  --short  checks                                    needs
default        21           unit and integration tests, one cluster
lint            7           format, clippy, licences, layout          cargo-deny*, clippy*, rustfmt*
docs            4        1  the examples and commands in the docs
etcd            2           metad with its log in etcd                etcd*
sim            13       12  the model checker and the fast simulator
sim-full       15           the simulator with QUIC, TLS and Raft
cluster        35        6  what users and operators do to a cluster
faults          7        2  kills, cut links and failing disks        root, FUSE, ip**, nft**
upgrade        35           from the last release and back            git history, a quiet machine
ship           50           the package, image, chart and alerts      root, Debian 12, micromamba
kafka         145        8  Kafka's clients, their tests and tools    Python, Go, Java**, npm**
bucket         50        1  offloads and restores with MinIO          MinIO*, Python, Go, kcat**
console        11           its pages in a browser, and their cost    chromium**, npm**
fuzz           25        5  the parsers of clients' bytes             g++**
costs           2           instructions and allocations per append   valgrind**
rolls          20           300 rolls against placebo windows         a quiet machine
compare         8           that the comparison runs, also with TLS   Python, Java**, Maven**
network        15           speed and rolls with delays and loss      root, Python, a quiet machine
scale          45           that new nodes and routers take load      root, Python, a quiet machine
crowd          18           acks beside 10,000 ranges that roll       Python, a quiet machine
compaction     35           its speed, disk, memory and acks          Python, Java**, 40 GiB
transactions    8           a huge one, and a million ids             Python, kcat**

The minutes are rough, and for 2 cores: `default` in a fresh clone, and the others after it.
* The suite installs this.  ** The suite installs this only if you are root.
LIST
}

# Filters that divide the tests of real clusters. The suite `cluster` runs all that none of them
# matches, so every test is in a suite.
default_tests=(healing:: hosts:: kafka_client::)
docs_tests=(docs::)
etcd_tests=(on_etcd::)
faults_tests=(faults:: links_and_disks:: full_disks:: host_names::)

# All suites that start programs share this one build.
build() { step build count_one cargo build --locked --profile "$profile" --all-targets; }
cluster_tests() { run_tests processes "$profile" --test cluster -- "$@"; }

suite_default() {
    build || return
    run_tests tests "$profile" --tests
    cluster_tests "${default_tests[@]}"
}

suite_lint() {
    need_rust_component fmt rustfmt
    need_rust_component clippy clippy
    need_cargo_tool cargo-deny || die "cannot install cargo-deny: see above"
    step format count_one cargo fmt --all --check
    step tidy count_one tests/scripts/tidy
    step deny count_one cargo deny check bans licenses sources
    run_tests generated-code dev -p codegen --tests
    step package count_one package
    clippy clippy --workspace --all-targets
    clippy clippy-suites --workspace --test cluster --test etcd
    # These features change the services, so each needs a run of its own.
    clippy clippy-sdk -p seamlog
    clippy clippy-sim "${simulator[@]}" --all-targets
    clippy clippy-sim-full "${full_simulator[@]}" --all-targets
}

clippy() { step "$1" count_one cargo clippy --locked "${@:2}" -- -D warnings; }

# Packages the SDK and the crates that it needs, and fails on a warning. --full builds them too.
package() {
    cargo package --locked --allow-dirty $([ "$length" = full ] || say --no-verify) \
        --package={seam-{wire,group,grpc,work,transport},client-core,seamlog} 2>&1 |
        awk '{ print } /^warning/ && !/spurious network/ { warned = 1 } END { exit warned }'
}

suite_docs() {
    build || return
    step examples count_libtest examples
    [ "$(id -u)" = 0 ] || say "You are not root, so the blocks marked '# Needs root' do not run."
    SEAM_PAGE=$([ "$length" != short ] || say README) cluster_tests "${docs_tests[@]}"
}

# The SDK's examples share one cluster. They take turns, because some change its nodes.
examples() (
    cluster=$(mktemp -d)/cluster
    trap '"$bin/seam" dev down --wipe --dir "$cluster" && rm -r "${cluster%/*}"' EXIT
    "$bin/seam" dev up --metad 1 --segd 4 --router 1 --dir "$cluster" || exit
    for example in produce consume group exactly_once; do
        SEAM_CONFIG=$cluster/client.toml timeout 120 "$bin/examples/$example" || exit
    done
    SEAM_EXAMPLES=$cluster/client.toml RUST_TEST_THREADS=1 \
        cargo test --no-fail-fast --locked --profile "$profile" --doc
)

suite_etcd() {
    need_etcd
    build || return
    run_tests log "$profile" --test etcd
    cluster_tests "${etcd_tests[@]}"
    run_tests switched-off "$profile" --no-default-features --lib -- a_build_without_etcd
}

# Each simulator is built alone: its traps and its simulated I/O must not reach the services.
simulator=(-p sim -p model --features sim/simulated,model/traps)
full_simulator=(-p sim-full --features simulated)

suite_sim() {
    local filters=(rolls::)
    [ "$length" != short ] || filters=(rolls::{planned,limit,crash})
    run_tests tests sim "${simulator[@]}" --tests -- --skip rolls::
    run_tests rolls sim "${simulator[@]}" --test it -- "${filters[@]}"
    [ "$length" = full ] || return
    step model count_one "$target/sim/sim" model --max-states 5000000
    step seeds count_one "$target/sim/sim" run --seeds 10000
    step traps count_one "$target/sim/sim" traps
}

suite_sim_full() { run_tests tests sim "${full_simulator[@]}" --tests; }

suite_cluster() {
    local filters=() other
    for other in "${default_tests[@]}" "${docs_tests[@]}" "${etcd_tests[@]}" "${faults_tests[@]}"
    do filters+=(--skip "$other"); done
    [ "$length" != short ] || filters+=(bad_input:: bucket::a_ recoveries:: restarts:: strangers::
        traces:: transactions::)
    build && cluster_tests "${filters[@]}"
}

suite_faults() {
    need ip iproute2
    need nft nftables
    local filters=("${faults_tests[@]}")
    [ "$length" != short ] || filters=(::killed_replicas ::a_primary_that_is_cut_off ::lost_power)
    build && cluster_tests "${filters[@]}"
}

# SEAM_EARLIER_DIR may name a folder with the earlier programs.
suite_upgrade() {
    step both-ways count_libtest tests/scripts/upgrade ${SEAM_EARLIER_DIR:+"$SEAM_EARLIER_DIR"}
}

# All judges try one release. PROGRAMS may name a folder with ready programs for it.
suite_ship() {
    local judge dist=$target/ship/dist
    step tools count_one tests/ship/testbed install || return
    rm -rf "$dist"
    step build count_one deploy/release --out "$dist" ${PROGRAMS:+--programs "$PROGRAMS"} || return
    for judge in harness release chart watch compose machines kube; do
        DIST=$dist PROGRAMS=${PROGRAMS:-$target/release} step $judge count_summary tests/ship/$judge
    done
}

# The short form needs neither Go nor Java, and leaves out the tests that need a quiet machine.
suite_kafka() {
    if [ "$length" = short ]; then
        build && PROGRAMS=$bin step tests count_summary tests/kafka/run \
            file tls transactions mistakes login-librdkafka revocation clients-rolling \
            compacted differences-page
    else
        step tests count_summary tests/kafka/run
    fi
}

# The short form needs no Go, and leaves out the tests that measure.
suite_bucket() {
    if [ "$length" = short ]; then
        build && PROGRAMS=$bin step tests count_summary tests/bucket/run \
            conformance file tls12 mistakes restore
    else
        step tests count_summary tests/bucket/run
    fi
}

suite_console() { step tests count_summary tests/console/run; }

suite_fuzz() { step targets count_summary tests/fuzz/run $([ "$length" != short ] || say 60); }

suite_costs() {
    need valgrind valgrind
    step append count_one cargo run --locked --release -p costs
}

suite_rolls() { step claims count_one deploy/demo --strict --rtt-ms 0,20,60 --rolls 100; }

suite_compare() {
    local flags=(--turns 1 --warm-s 0 --mib 64)
    [ "$length" != full ] || flags=()
    step run count_one deploy/compare "${flags[@]}"
    step tls count_one deploy/compare --tls "${flags[@]}"
}

suite_network() { step claims count_summary tests/speed/network; }

suite_scale() {
    SEAM_FULL=1 step planner count_libtest \
        cargo test --locked --release -p metad-core --test it -- a_large_cluster --nocapture
    step zones count_summary tests/speed/zones
    step claims count_summary tests/speed/scale
}

suite_crowd() { step claims count_summary tests/speed/crowd; }

suite_compaction() { step claims count_summary tests/speed/compaction; }

suite_transactions() { step claims count_summary tests/speed/transactions; }
