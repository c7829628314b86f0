//! The part of the heartbeats that concerns copies: the inventory goes to metad's leader, and its
//! orders come back.

use crate::control::metad::MetadLink;
use crate::process::inbox::{NodeEvent, SentAt};
use seamlog_transport::meta_client::MetaError;
use seamlog_wire::compaction::{CompactorReport, CompactorState};
use seamlog_wire::copies::{CopyOrder, Inventory, MAX_INVENTORY_COPIES};
use seamlog_wire::message::Body;
use segd_core::compaction::max_keys;
use std::time::Duration;

impl MetadLink {
    fn page_copies(&self) -> usize {
        self.config
            .limits
            .inventory_copies
            .clamp(1, MAX_INVENTORY_COPIES)
    }

    /// Returns the inventory for the next heartbeat, and counts its content as reported. If the
    /// heartbeat is not sent, the session must therefore end.
    pub(crate) fn inventory(&self) -> Inventory {
        let patience = Duration::from_millis(self.config.limits.heartbeat_ms) * 3 / 2;
        let mut inventory = Inventory {
            silent_peers: self.health.silent_peers.lock().look(patience),
            lagging: self.health.lagging.lock().clone(),
            disk_bytes: self.home.total_bytes().unwrap_or(0),
            load: self.health.load_report.lock().take(),
            ..Inventory::default()
        };
        inventory.lagging.truncate(MAX_INVENTORY_COPIES);
        self.repairs.report(&mut inventory);
        let mut build = self.compactor.report();
        // The copies come last, so that a repair which has just ended is listed as closed.
        let listed = self.health.copies.lock().next_inventory(self.page_copies());
        (inventory.copies, inventory.complete) = (listed.copies, listed.complete);
        // A full page may have left out the corruption that a verification has found.
        let is_full = inventory.copies.len() == self.page_copies();
        inventory.verifying |= is_full;
        // It may also have left out a compaction's output, which the leader would take for lost.
        if let Some((_, state @ CompactorState::Built(_))) = build.as_mut().filter(|_| is_full) {
            *state = CompactorState::Running { percent: 100 };
        }
        inventory.bucket = self.bucket.as_ref().map(|it| it.report());
        inventory.compactor = Some(CompactorReport {
            max_keys: max_keys(self.config.limits.memory_bytes as u64),
            backup_version: self.backup.version(),
            build,
        });
        inventory
    }

    /// Returns whether the next heartbeat should follow at once: the session has not listed all
    /// copies yet, or a full page of changes waits.
    pub(crate) fn has_backlog(&self) -> bool {
        self.health.copies.lock().has_backlog(self.page_copies())
    }

    /// Passes on `orders`, the encoded `Vec<CopyOrder>` in the answer to the heartbeat of `sent`.
    /// Fails only if they do not decode. Waits until the core has judged each deletion, so that no
    /// later heartbeat or session lists a copy that is about to go (invariant H1).
    pub(crate) async fn obey(&self, orders: &[u8], sent: SentAt) -> Result<(), MetaError> {
        if orders.is_empty() {
            return Ok(());
        }
        let orders: Vec<CopyOrder> = Body::decode(orders).map_err(|error| {
            let why = format!("cannot decode the leader's orders: {error}");
            MetaError::Undecodable(std::io::Error::other(why).into())
        })?;
        let mut deletes = false;
        for order in orders {
            match order {
                CopyOrder::Repair(repair) => self.repairs.order(repair),
                CopyOrder::Verify(segments) => self.repairs.verify(segments),
                CopyOrder::Compact(build) => self.compactor.order(build),
                CopyOrder::Bucket(job) => {
                    if let Some(bucket) = &self.bucket {
                        bucket.order(job);
                    }
                }
                CopyOrder::DeleteSpare { .. } | CopyOrder::DeleteDiscarded { .. } => {
                    deletes = self
                        .inbox
                        .internal
                        .send(NodeEvent::Delete(order, sent))
                        .is_ok();
                }
            }
        }
        if deletes {
            self.inbox.flush().await;
        }
        Ok(())
    }
}
