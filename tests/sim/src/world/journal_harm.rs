//! Deletes, empties or zeroes journal files behind a node's back, and checks that the node notices.

use super::coverage::Situation;
use super::fault::JournalHarm;
use super::process::Proc;
use super::servers::{crash, node_dir};
use super::{MS, world};
use crate::host;
use seamlog_journal::sim::Tampering;

/// How long a running node may take to notice, with all its pauses and slow syncs.
const NOTICE_US: u64 = 10_000 * MS;
const POLL_US: u64 = 10 * MS;

/// Harms the newest journal file of node `n`, or `all`, and then crashes the node if `crashes`.
/// Returns when the files are whole again or the process has ended, as it does after a failure of
/// its journal. Does nothing unless metad has admitted the running node.
pub async fn harm_journal(n: u8, harm: JournalHarm, all: bool, crashes: bool) {
    let admitted_at = || world(|world| world.node(n).process.admitted_at);
    let Some(process) = admitted_at() else {
        return;
    };
    let dir = node_dir(n, "journal");
    let length = |name: &str| dir.contents(name).map(|bytes| bytes.len());
    let how = match harm {
        JournalHarm::Delete => Tampering::Delete,
        JournalHarm::Empty => Tampering::CutTo(0),
        JournalHarm::Zero => Tampering::ZeroFrom(0),
    };
    let mut harmed = Vec::new();
    let newest_first = dir.journal_files().into_iter().rev();
    for name in newest_first.take(if all { usize::MAX } else { 1 }) {
        let bytes = length(&name);
        dir.tamper(&name, how);
        harmed.push((name, bytes));
    }
    world(|world| {
        world.node(n).corrupted = true;
        world.reached(Situation::JournalFileHarmed, true);
    });
    if crashes {
        crash(Proc::Segd(n), 5 * MS);
    }
    let deadline = host::now_us() + NOTICE_US;
    let is_deleted = harm == JournalHarm::Delete;
    while admitted_at() == Some(process) {
        let with_header = dir.journal_files();
        harmed.retain(|(name, bytes)| match length(name) {
            // The journal may have removed a file that it no longer needs.
            None => is_deleted,
            now => now != *bytes || !with_header.contains(name),
        });
        if harmed.is_empty() {
            return world(|world| world.reached(Situation::JournalFileRestored, is_deleted));
        }
        let who = Proc::Segd(n);
        assert!(
            host::now_us() < deadline,
            "H9: {who:?} runs on without {harmed:?}"
        );
        host::sleep_us(POLL_US).await;
    }
}
