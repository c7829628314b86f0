//! Runs `loadgen verify` while links are cut or lossy, and while disks lose power, ignore syncs or
//! fill up. `SEAM_FULL` adds the remaining faults. These tests need root, and fail without it,
//! because a skipped test would prove nothing.

use crate::faults::{assert_recovered, verify};
use crate::rig::{Cluster, NETWORKS, array, assert_contains, short_or_full, until};
use seam_lab::{Direction, program_dir};
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};

const BREAKABLE: &str = "--netns --disks";

/// Returns the flags of a load that fills a journal file, or a nearly full disk, during a test.
/// Unoptimized programs get a light one: they need two slow cores for 200 records a second, and a
/// lagging reader gets only what the appends leave.
fn heavy_load() -> String {
    let rate = if program_dir().expect("a folder").ends_with("debug") {
        50
    } else {
        short_or_full(200, 400)
    };
    format!("--rate {rate} --record-bytes 16KiB")
}

#[test]
fn a_primary_that_is_cut_off_both_ways_or_one_costs_nothing() {
    let more = ",deaf-primary,cut-primary-from-metad,cut-primary-from-followers,cut-metad-leader";
    let faults = format!("cut-primary,mute-primary{}", short_or_full("", more));
    let flags = format!("--rate 300 --pause-s {}", short_or_full(5, 30));
    assert_recovered(&verify(&Cluster::up(BREAKABLE), &faults, &flags));
}

#[test]
fn a_primary_that_is_cut_off_with_a_router_gives_no_stale_end() {
    let cluster = Cluster::up("--netns --metad 1 --segd 4 --router 2");
    cluster.seam("topic create events");
    cluster.feed("produce events", "before");
    let [near, far] = [0, 1].map(|index| {
        let mut settings = cluster.settings();
        settings.routers = vec![settings.routers.remove(index)];
        settings.only_listed_routers = true;
        let path = cluster.scratch().join(format!("router-{index}.toml"));
        fs::write(&path, toml::to_string(&settings).expect("TOML")).expect("written");
        format!("--config {}", path.display())
    });
    let read_to_end = || {
        let done = cluster.run(&format!("{far} consume events --wait 1s"), "");
        done.status.success().then_some(done.stdout)
    };
    until("a record", || {
        read_to_end().is_some_and(|it| it == b"before\n")
    });

    let topic = cluster.json("topic describe events");
    let old = format!("segd-{}", topic["ranges"][0]["segments"][0]["replicas"][0]);
    let nodes = (1..=4).map(|n| format!("segd-{n}"));
    let mut others = Vec::from_iter(nodes.filter(|name| *name != old));
    others.extend(["metad", "router-1"].map(String::from));
    for name in [&old, "router-2"] {
        let cut = cluster.lab.cut(name, &others, Direction::Both);
        cut.expect("a cut");
    }
    cluster.feed(&format!("{near} produce events"), "after");
    until("an error", || read_to_end().is_none());

    cluster.lab.heal().expect("the links return");
    let mut read = None;
    until("an answer", || {
        read = read_to_end();
        read.is_some()
    });
    assert_eq!(read.as_deref(), Some(&b"before\nafter\n"[..]));
}

#[test]
fn lost_packets_and_a_zombie_at_once_cost_nothing() {
    let faults = short_or_full("loss-and-zombie", "lose-packets,loss-and-zombie");
    let flags = format!("--rate 300 --pause-s {}", short_or_full(8, 30));
    assert_recovered(&verify(&Cluster::up(BREAKABLE), faults, &flags));
}

/// Regression test: segment files vanished in a power loss because their directory was never
/// synced, after the journal had dropped their records. That needs a heavy load, and a seed with
/// which `power-loss-all` keeps no unsynced data.
#[test]
fn lost_power_and_a_disk_that_lied_take_nothing_that_was_acked() {
    let faults = "slow-disk,lying-disk,power-loss,power-loss-all";
    let load = heavy_load();
    let rounds = short_or_full(1, 10);
    let flags = format!("{load} --segment-bytes 8MiB --pause-s 10 --seed 1 --rounds {rounds}");
    let report = verify(&Cluster::up(BREAKABLE), faults, &flags);
    for row in &array(&report["faults"])[1..4] {
        let notes = row["notes"].to_string();
        assert_contains(&notes, &[" unsynced bytes lost"]);
        assert!(!notes.contains(": 0 unsynced"), "{notes}");
    }
    let notes = report["faults"][3]["notes"].to_string();
    assert!(notes.contains("all: ") && !notes.contains("kept by seed"));
}

#[test]
fn a_full_disk_is_left_and_taken_back_into_use() {
    let cluster = Cluster::up(BREAKABLE);
    let faults = short_or_full("full-disk", "full-disk,failing-disk,slow-disk");
    let load = heavy_load();
    let pause_s = short_or_full(20, 30);
    let flags = format!("{load} --segment-bytes 16MiB --min-rolls 2 --pause-s {pause_s}");
    verify(&cluster, faults, &flags);
    let logs = cluster.seam("dev logs segd -n 100000");
    assert!(logs.contains("disk full"), "no disk was full");
}

#[test]
fn what_a_killed_cluster_left_goes_with_the_next() {
    // Three services and two disks run, in a namespace for each service and the hub.
    let cluster = Cluster::up("--netns --disks --metad 1 --segd 1 --router 1");
    let left = cluster.footprint.clone();
    let counts = [left.processes(), left.networks(), left.mounts()].map(|all| all.len());
    assert_eq!(counts, [5, 4, 2], "{:#?}", left.all());

    // The lock keeps the clusters of other tests from removing the leftovers too early.
    let lock = fs::File::open(NETWORKS).expect("a directory");
    lock.lock().expect("locked");
    // Without its topology the cluster cannot be removed, and that fails its test.
    std::fs::remove_file(cluster.lab.topology_file()).expect("removed");
    let panic = catch_unwind(AssertUnwindSafe(|| drop(cluster))).expect_err("leftovers fail");
    let message = panic.downcast::<String>().expect("a message");
    assert_eq!(left.networks().len(), 4);
    for network in left.networks() {
        assert_contains(&message, &[&network, "segd"]);
    }

    drop(lock);
    let _next = Cluster::up("--netns --metad 1 --segd 1 --router 1");
    until("the leftovers to be removed", || left.all().is_empty());
}
