//! The files of `seam cluster init` pass the real servers' checks, and `join` changes nothing when
//! it refuses. No server starts here: tests/ship/machines does that under systemd.

use std::{env, process::Command};

/// Writes a cluster, and joins its first host into `etc`. A script stands in for `systemctl`.
const PRELUDE: &str = r#"
    mkdir bin etc metad segd
    echo "$PWD/metad -$PWD/segd" >ReadWritePaths
    echo 1 >InvocationID
    printf '#!/bin/sh\n[ $1 != show ] || exec cat $4\necho "$*" >>etc/calls\n' >bin/systemctl
    chmod +x bin/systemctl
    PATH=$PWD/bin:$PATH
    join() { seam cluster join --into etc --any-address <"$1"; }
    state() { find cluster etc -type f | sort | xargs cksum; }
    refused() {
        before=$(state)
        if "${@:2}" 2>said; then exit 1; fi
        cat said
        grep -F -- "$1" said
        test "$before" = "$(state)"
    }
    seam cluster init 203.0.113.1=a m2=b m3=c
    for tier in metad segd; do
        printf '[settings.%s]\ndata_dir = "%s"\n' $tier "$PWD/$tier" >>cluster/hosts.toml
    done
    seam cluster renew
    first=cluster/203.0.113.1.tar
    join $first
"#;

fn run(script: &str) {
    let dir = tempfile::tempdir().expect("a folder");
    let programs = seam_lab::program_dir().expect("the test has a path");
    let path = format!("{}:{}", programs.display(), env::var("PATH").expect("set"));
    let output = Command::new("bash")
        .args(["-euo", "pipefail", "-c"])
        .arg(format!("exec 2>&1; set -x; umask 077\n{PRELUDE}{script}"))
        .current_dir(dir.path())
        .env_clear()
        .env("PATH", path)
        .output()
        .expect("bash runs");
    let log = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{log}");
}

#[test]
fn a_host_gets_only_its_own_keys_and_only_a_renewal_replaces_them() {
    run(r#"
        grep -x 'enable --now --no-block seamlog-metad seamlog-segd seamlog-router' etc/calls
        grep -x 'zone = "a"' etc/segd.toml
        grep -x 'zone = "a"' etc/router.toml
        test "$(cd etc/tls; echo *.key)" = 'metad-1.key router-1.key segd-1.key'
        test "$(stat -c %a etc/tls/*.key | uniq)" = 640
        test "$(stat -c %a cluster/{ca.key,*.tar,tls/*.key} | uniq)" = 600
        seam cluster init 203.0.113.1=a m2=b m3=c
        seam cluster add-host m4=a --tiers segd,metad | grep 'add metad-4 m4:7100'
        segd --config cluster/segd-4.toml --check-config
        cmp {cluster,etc}/tls/segd-1.key
        seam cluster renew
        cmp {cluster,etc}/tls/ca.crt
        if cmp {cluster,etc}/tls/segd-1.key; then exit 1; fi
        join $first | grep 'restart seamlog-router'
        cmp {cluster,etc}/tls/segd-1.key
        grep m4:7100 etc/router.toml
    "#);
}

#[test]
fn each_client_gets_its_own_key_and_the_operator_adds_to_the_first_acls() {
    run(r#"
        keys() { tar -tf cluster/$1.tar | grep key; }
        test "$(keys admin) $(keys client)" = 'tls/admin.key tls/client-1.key'
        test "$(keys monitor)" = tls/monitor.key
        if grep metad cluster/client.toml; then exit 1; fi
        seam cluster init a b c --kafka none --dir next --first-rule 'allow User:x read topic:y'
        grep 'User:x read topic:y.*CN=monitor' next/metad-1.toml
        if grep ANONYMOUS next/metad-1.toml; then exit 1; fi
        refused 'other first ACLs' seam cluster init a b c --dir next \
            --first-rule 'allow User:x all topic:y'
        # Compose does this after an upgrade from 0.2.0.
        seam cluster init a b c --dir next --first-rule 'allow User:x read topic:y' \
            --first-rule 'allow User:x all transactional-id:*' 2>warnings
        grep 'transactional-id.*seam acl add' warnings
        printf '[settings.metad.access]\nadmins = ["ops"]\n' >>cluster/hosts.toml
        seam cluster renew
        join $first
        grep -Fx 'admins = ["ops", "admin"]' etc/metad.toml
    "#);
}

#[test]
fn a_repeated_init_adds_a_router_and_keeps_all_keys() {
    run(r#"
        init() { seam cluster init --dir grown --metad m1 --segd s1,s2,s3 --router "$1"; }
        init r1,r2
        cp -r grown before
        init r1,r2,r3
        for key in before/tls/*.key; do cmp "$key" "grown/${key#before/}"; done
        test -s grown/tls/router-3.key
        grep -q router-3 grown/client.toml
        refused 'other hosts' init r1,r2
    "#);
}

#[test]
fn a_refused_command_changes_no_file() {
    run(r#"
        refused 'other hosts' seam cluster init m1 m2 m3
        refused 'not empty' seam cluster init m1 m2 m3 --dir etc
        refused 'm4 has no zone' seam cluster add-host m4
        refused 'does not have that address' seam cluster join --into etc <$first
        refused 'runs metad-1, not metad-2' join cluster/m2.tar
        refused 'it holds "client.toml"' join cluster/client.tar
        echo 'limits.memory_bytes = 1' >>cluster/hosts.toml
        seam cluster renew
        refused memory_bytes join $first
        echo 'id = 7' >>cluster/hosts.toml
        refused 'the hosts decide id' seam cluster renew
        rm cluster/ca.key
        refused ca.key seam cluster init 203.0.113.1=a m2=b m3=c
    "#);
}

#[test]
fn a_unit_must_be_able_to_write_its_data() {
    run(r#"
        rm -r segd
        refused "install -d -o seamlog -g seamlog $PWD/segd" join $first
        echo >ReadWritePaths
        refused "ReadWritePaths=$PWD/metad" join $first
    "#);
}

#[test]
fn join_tells_of_a_pending_restart_an_older_archive_and_old_data() {
    run(r#"
        says() { join $1 >said 2>&1; cat said; grep -- "$2" said; }
        cp $first older.tar
        echo 'limits.open_files = 128' >>cluster/hosts.toml
        seam cluster renew
        says $first 'restart seamlog-segd'
        says $first 'restart seamlog-segd'
        echo 2 >InvocationID
        touch segd/format
        says $first installed
        if grep -E 'restart|warning' said; then exit 1; fi
        says older.tar 'archive is older'
        rm etc/segd.toml
        says $first 'seam cluster scale --segd'
    "#);
}

#[test]
fn join_warns_of_a_missing_journal_volume_and_takes_none_for_old_data() {
    run(r#"
        seam cluster init a b c --per-host 2 --journal-volume --dir next
        test "$(grep -lx 'journal_volume = true' next/*-?.toml)" = "$(ls next/segd-{1..6}.toml)"
        refused 'without journal volumes' seam cluster init 203.0.113.1=a m2=b m3=c --journal-volume
        if grep journal_volume etc/segd.toml; then exit 1; fi
        echo 'journal_volume = true' >>cluster/hosts.toml
        seam cluster renew
        for step in true 'mkdir segd/journal'; do
            $step
            join $first >said 2>&1
            grep 'segd/journal has no file system of its own' said
        done
        # The link stands in for a mount.
        rmdir segd/journal
        ln -s /proc segd/journal
        rm etc/segd.toml
        join $first >said 2>&1
        if grep warning said; then exit 1; fi
    "#);
}

#[test]
fn a_flag_takes_all_words_after_it() {
    run(r#"
        seam cluster init a=x b=x c=y --router r1 r2 r3 --dir next 2>said | grep 'r3 *router-3'
        grep 'zone x fails' said
        grep 'router on r1 has no zone' said
        seam cluster add-host m4=a --tiers segd router | grep 'segd-4 router-4'
        refused required seam cluster add-host --tiers segd router
    "#);
}

/// Regression: only root passed this test, because the servers required write access to /var/lib.
#[test]
fn each_node_of_a_host_has_its_own_unit_key_ports_and_folder() {
    run(r#"
        refused 'the hosts decide data_dir' seam cluster add-host m2 --per-host 2
        refused 'add segd to --tiers' seam cluster add-host r1 --tiers router --per-host 2
        refused 1..=32 seam cluster init a b c --per-host 33
        rm -r cluster etc/* etc/.written
        seam cluster init a=x b=x c=y --per-host 2
        # A wrapper gives each server a copy of its settings, with a data folder in this directory.
        for tier in metad segd; do
            printf '#!/bin/sh\nsed s,/var/lib/seamlog,%s, $3 >copy\nexec %s $1 $2 copy\n' \
                "$PWD" "$(command -v $tier)" >wrapper
            install wrapper bin/$tier
        done
        join cluster/a.tar 2>said | grep 'seamlog-segd, seamlog-segd@2, seamlog-router'
        grep 'segd@2 shares its file system' said
        for line in 'name = "segd-4"' 'host = "a"' 'zone = "x"' 'advertise = "a:7002"' \
            'listen = "0.0.0.0:7002"' 'metrics_listen = "0.0.0.0:7212"' 'threads = 4' \
            'data_dir = "/var/lib/seamlog/segd@2"'; do grep -x "$line" etc/segd@2.toml; done
        printf '[settings.segd]\nlimits.threads = 2\n' >>cluster/hosts.toml
        seam cluster add-host a --per-host 3 | grep 'segd-4 segd-7'
        cmp {cluster,etc}/tls/segd-4.key
        join cluster/a.tar | grep 'restart seamlog-segd@2'
        grep -x 'threads = 2' etc/segd@3.toml
        test "$(cd etc/tls; echo segd*.key)" = 'segd-1.key segd-4.key segd-7.key'
    "#);
}

#[test]
fn each_kafka_listener_advertises_its_own_host() {
    run(r#"
        refused kafka.auth seam cluster init 203.0.113.1=a m2=b m3=c --kafka mtls
        for auth in sasl mtls none; do
            seam cluster init a b c --kafka $auth --dir $auth
            grep -x 'advertise = "b:9092"' $auth/router-2.toml
            router --config $auth/router-2.toml --check-config
        done
        printf '[settings.router.kafka]\nauth = "mtls"\n' >>cluster/hosts.toml
        echo 'listen = "0.0.0.0:9094"' >>cluster/hosts.toml
        seam cluster renew
        join $first | grep 'restart seamlog-router'
        grep -x 'advertise = "203.0.113.1:9094"' etc/router.toml
        echo 'advertise = "all:9094"' >>cluster/hosts.toml
        refused 'the hosts decide kafka.advertise' seam cluster renew
    "#);
}

#[test]
fn a_host_takes_another_ca_only_in_steps() {
    run(r#"
        seam cluster init a b c --dir next
        refused "another cluster's CA" join next/a.tar
        hand_out() { seam cluster renew; join $first; }
        cat next/tls/ca.crt >>cluster/tls/ca.crt; hand_out
        cp next/ca.key cluster/; hand_out
        cp next/tls/ca.crt cluster/tls/; hand_out
        cmp {next,etc}/tls/ca.crt
    "#);
}
