//! Readers of sealed records that no live node has are told so, and wait. An operator gives up
//! exactly these records, and the readers go on. A full copy that returns later is kept aside.

use crate::rig::{Cluster, assert_contains, eventually, soon};
use seamlog::unstable::TopicConfig;
use seamlog::{ConsumeError, ErrorCode, Offset, ReadFrom, Record};
use std::{
    fs,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

const ACCEPT: &str = "range accept-loss events --range 0";

fn file(cluster: &Cluster, node: &str, segment: u64, suffix: &str) -> PathBuf {
    cluster
        .lab
        .data_dir(node)
        .join(format!("segments/{segment}.{suffix}"))
}

/// Returns the byte position of a record in a segment file.
fn position(file: &Path, offset: u64) -> Option<usize> {
    let text = format!("record-{offset}");
    fs::read(file)
        .ok()?
        .windows(text.len())
        .position(|bytes| bytes == text.as_bytes())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readers_wait_for_unreadable_records_until_an_operator_gives_up_exactly_those() {
    let cluster = Cluster::up("--metad 1 --segd 3 --router 1");
    let topic = cluster.create("events", TopicConfig::default()).await;
    let mut sealed = Vec::new();
    for offsets in [0..6, 6..9] {
        topic
            .write(offsets.map(|n| Record::new(format!("record-{n}"))))
            .await;
        let head = topic.head().await;
        topic.roll().await;
        topic.await_roll_of(&head).await;
        sealed.push(head.id);
    }
    let admin = topic.client.operator();
    let timeout = crate::rig::TIMEOUT;
    cluster
        .lab
        .audit(&admin, timeout)
        .await
        .expect("all copies");
    cluster.refuses(ACCEPT, &["nothing to give up"]);

    // Only the absent node keeps record 3, and any record of the second segment.
    cluster.kill("segd");
    for (node, offsets) in [("segd-1", [1, 3, 6, 7, 8]), ("segd-2", [3, 4, 6, 7, 8])] {
        for offset in offsets {
            let path = file(&cluster, node, sealed[usize::from(offset >= 6)], "log");
            let at = position(&path, offset).expect("the record") as u64;
            let file = fs::File::options().write(true).open(path).expect("a copy");
            file.write_all_at(b"?", at).expect("corrupt");
        }
        cluster.restart(node).await;
    }

    let mut reader = topic.follow(ReadFrom::Earliest).await;
    let mut next = async || {
        soon("an event", reader.next())
            .await
            .expect("it follows")
            .map(|record| record.offset.0)
    };
    let mut command = cluster.command("consume events --from 7");
    let refusal = std::thread::spawn(move || command.output().expect("seam runs"));
    assert_eq!(
        [next().await, next().await, next().await],
        [0, 1, 2].map(Ok)
    );
    let Err(ConsumeError::NoCopy { range: 0, error }) = next().await else {
        panic!("no NoCopy")
    };
    let from = Offset(3);
    let end = Some(Offset(6));
    assert_eq!(
        (error.code, error.retryable),
        (ErrorCode::NoCopy { from, end }, true)
    );
    assert_contains(
        &error.detail,
        &["segd-1", "segd-2", "segd-3", "accept-loss"],
    );
    let refusal = refusal.join().expect("no panic");
    assert!(!refusal.status.success());
    assert_contains(
        &String::from_utf8_lossy(&refusal.stderr),
        &["NoCopy", "offset 7"],
    );

    let both = async || {
        admin
            .sealed_loss("events", 0)
            .await
            .is_ok_and(|loss| loss.segments.len() == 2)
    };
    eventually("the holes of both segments", both).await;
    let listed = String::from_utf8(cluster.run(ACCEPT, "").stderr).expect("text");
    assert_contains(&listed, &["4 offset(s)", "  3 through 3\n  6 through 8\n"]);
    let code = listed
        .split_whitespace()
        .find(|word| word.starts_with("sealed-"))
        .expect("a code");
    let confirm = format!("{ACCEPT} --i-accept-the-loss-of {code}");
    cluster.refuses(&confirm, &["nothing was given up", "--also-absent segd-3"]);
    cluster.seam(&format!("{confirm} --also-absent segd-3"));
    let lost = |from, next| {
        Err(ConsumeError::Lost {
            range: 0,
            from: Offset(from),
            next: Offset(next),
        })
    };
    for expected in [lost(3, 4), Ok(4), Ok(5), lost(6, 9)] {
        assert_eq!(next().await, expected);
    }

    cluster.restart("segd-3").await;
    cluster.seam("status --wait 60s");
    assert!(position(&file(&cluster, "segd-3", sealed[0], "kept"), 3).is_some());
    assert!(cluster.metric("segd-3", "repair_bytes", "") > 0.0);
    // A group reaches the end of a range that ends in a gap.
    let printed = cluster.seam("consume events --group all");
    assert_eq!(printed.replace("record-", ""), "0\n1\n2\n4\n5\n");
}
