//! What the models of the bucket share: two nodes' heartbeats, backups, and the restore.

use super::metas::registration;
use metad_core::{BucketStep, Command, Heartbeat, Input, InventoryPage, Meta, ReplyId, SessionId};
use seamlog_wire::bucket::{DatedName, FetchedBackup, KeptBackup};
use seamlog_wire::copies::{Digest, Inventory};
use seamlog_wire::identity::Lineage;
use seamlog_wire::{Incarnation, NodeId};

/// The node that has the copies, and the other one.
pub const NODES: [NodeId; 2] = [NodeId(1), NodeId(2)];
pub const DIGEST: Digest = Digest(1);
/// A probe, a put, a reading and their commit take fewer heartbeats than this.
pub const ROUNDS: u64 = 9;
/// Each backup comes this long after the one before, so metad keeps two.
const KEEP_MS: u64 = 24;

/// Returns a node's heartbeat with this number, and its inventory.
pub fn heartbeat(meta: &Meta, node: NodeId, number: u64, inventory: Inventory) -> [Input; 2] {
    let incarnation = meta.node(node).expect("it has registered").incarnation;
    let session = SessionId(node.0.into());
    let reply = ReplyId(node.0.into());
    let beat = Heartbeat {
        node,
        incarnation,
        session,
        ..Heartbeat::default()
    };
    let page = InventoryPage {
        node,
        incarnation,
        session,
        number,
        inventory,
    };
    [Input::Heartbeat(beat, reply), Input::Inventory(page, reply)]
}

/// Returns the name of a backup of `meta`.
pub fn backup_name(meta: &Meta) -> DatedName {
    let point = meta.history_point().expect("it has had a term");
    DatedName {
        cluster: point.cluster,
        lineage: point.lineage,
        version: point.version,
        unix_ms: 0,
        tag: 0,
    }
}

/// Returns the command that records a backup of the state `saved` in the state `meta`.
pub fn record_backup(meta: &Meta, saved: &Meta) -> Command {
    let backup = KeptBackup {
        name: backup_name(saved),
        uptime_ms: meta.uptime_ms() + KEEP_MS,
        complete_until_ms: 0,
    };
    Command::Bucket(BucketStep::RecordBackup {
        backup,
        keep_ms: KEEP_MS,
    })
}

/// Returns the state of a cluster that is restored from the newest backup, which has `saved`.
pub fn restore(saved: &Meta) -> Meta {
    let name = backup_name(saved);
    let mut meta = saved.clone();
    let fetched = FetchedBackup {
        name,
        newest: name,
        backup: Default::default(),
    };
    let bootstrap = meta.bootstrap_from_bucket(Lineage { number: 1, tag: 1 }, &fetched);
    bootstrap.expect("B5: a backup can be restored");
    for node in NODES {
        let command = Command::RegisterNode(registration(node, Incarnation(2)));
        let outcome = meta.apply(&command).outcome;
        assert!(outcome.refusal().is_none(), "{command:?}: {outcome:?}");
    }
    meta
}
