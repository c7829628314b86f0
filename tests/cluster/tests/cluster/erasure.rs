//! A value that compaction, retention or a deletion has removed leaves all files of the nodes.

use crate::rig::{Cluster, SMALL, until};
use std::process::Command;

fn is_on_a_node(cluster: &Cluster, value: &str) -> bool {
    let folders = (1..=3).map(|node| cluster.lab.data_dir(&format!("segd-{node}")));
    let mut grep = Command::new("grep");
    let status = grep.args(["-rqsF", value]).args(folders).status();
    // Status 2 says that a file went away during the search, which may have missed the value.
    status.expect("grep runs").code() != Some(1)
}

#[test]
fn removed_values_leave_the_segment_files_and_the_journals() {
    let limits = "--set segd.limits.meta_backup_ms=100 --set segd.limits.journal_wipe_ms=1000 \
                  --set metad.repair.spare_ms=0";
    let cluster = Cluster::up(&format!("{SMALL} {limits}"));
    let topics = [
        ("compacted", "--cleanup compact"),
        ("trimmed", "--retention-age 1s"),
        ("deleted", ""),
        ("cut", "--max-compaction-lag 1s"),
    ];
    for (name, flags) in topics {
        cluster.seam(&format!("topic create {name} --ranges 1 {flags}"));
        cluster.feed(
            &format!("produce {name} --key k"),
            &format!("secret-{name}\n"),
        );
    }
    cluster.feed("produce compacted --key k", "public\n");
    cluster.feed("produce cut", "secret-in-a-batch\nold\nold\n");
    until("the value in a file", || {
        is_on_a_node(&cluster, "secret-compacted")
    });

    cluster.seam("topic compact compacted");
    cluster.seam("topic delete deleted --yes");
    cluster.seam("topic delete-records cut --range 0 --before 2 --yes");
    until("the values to go", || !is_on_a_node(&cluster, "secret-"));
    assert!(is_on_a_node(&cluster, "public"));
    assert_eq!(cluster.seam("consume compacted"), "public\n");
    assert_eq!(cluster.seam("consume cut"), "old\nold\n");
}
