//! Bootstraps the cluster again from a backup in the bucket, with no disk of the old cluster (ADR
//! 104).
//!
//! The bootstrap cuts each range after its last object: the next segment becomes the head again,
//! and its recovery ends it with a gap, like that of any head from an earlier lineage. So a
//! restored range is a prefix of the old one, and no offset is used twice (invariant B5).

use super::ReadOnly;
use crate::Refusal;
use crate::state::Meta;
use seamlog_wire::bucket::{FetchedBackup, KeptBackup};
use seamlog_wire::codec::LEVEL_OF_0_4;
use seamlog_wire::identity::Lineage;
use seamlog_wire::meta::SegmentState;
use seamlog_wire::topic::{is_group_log, is_internal};
use seamlog_wire::{RangeId, SegmentId, TopicId};

/// The search for a range's oldest records without an object skips at most this many empty
/// segments.
const MAX_EMPTY_SEGMENTS: usize = 16;
/// A restore raises each head's `holders_version` by this much. An old cluster that goes on running
/// changes one segment's holders less often than that.
const RESERVED_VERSIONS: u32 = 1 << 20;

/// Returns for how many milliseconds the leader hands out one backup of this size: as long as it
/// takes to send at 64 KiB/s, but at most half an hour.
pub fn backup_reuse_ms(bytes: usize) -> u64 {
    (bytes as u64 * 1000 / (64 << 10)).min(30 * 60_000)
}

/// The time up to which a restore from one state has all records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RestorePoint {
    /// The state's objects have all records that topics with a bucket acknowledged before this Unix
    /// time. It is 0 if some of these topics may lack records of any age.
    pub unix_ms: u64,
    /// The topic that is furthest behind. `None` if no topic has a bucket.
    pub topic: Option<TopicId>,
}

/// What a restore has brought back.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restored {
    pub point: RestorePoint,
    /// The names of the topics that have objects.
    pub topics: Vec<String>,
    /// The names of the topics that come back empty.
    pub empty_topics: Vec<String>,
    /// Number of consumer groups that have objects.
    pub groups: u64,
    /// The names of the logs of those groups that may have commits from after `point`.
    pub later_groups: Vec<String>,
    /// Number of groups that are gone, because their objects did not suffice to replay their logs.
    pub lost_groups: u64,
}

impl Meta {
    /// Returns how far a restore from this state reaches, at the Unix time `now_ms`. It assumes
    /// that a head's records are younger than its roll age, unless `rolls_late` is true for it or
    /// its primary has failed.
    pub(crate) fn restore_point(
        &self,
        now_ms: u64,
        rolls_late: impl Fn(SegmentId) -> bool,
    ) -> RestorePoint {
        let point_of = |range: RangeId| {
            let record = &self.ranges[&range];
            let mut id = self.first_without_object(range)?;
            let mut sealed_ms = record.last_uploaded.map(|id| self.record(id).sealed_at_ms);
            for _ in 0..MAX_EMPTY_SEGMENTS {
                let segment = self.record(id);
                match segment.next_in_chain() {
                    Some(next) if !segment.has_sealed_records() => {
                        (id, sealed_ms) = (next, Some(segment.sealed_at_ms));
                    }
                    Some(_) | None => break,
                }
            }
            let segment = self.record(id);
            let age_ms = self.prepared_config(segment).roll_age_ms();
            let ends_ms = if segment.recovery.is_some() {
                None
            } else if segment.is_sealed() {
                (!segment.is_output).then_some(segment.sealed_at_ms)
            } else {
                (self.is_alive(segment.replicas[0]) && !rolls_late(id)).then_some(now_ms)
            };
            let begun_ms = ends_ms.filter(|_| age_ms > 0);
            let begun_ms = begun_ms.map(|ms| ms.saturating_sub(age_ms));
            Some(RestorePoint {
                unix_ms: sealed_ms.max(begun_ms).unwrap_or(0).min(now_ms),
                topic: Some(record.topic),
            })
        };
        let points = self.uploading_ranges().filter_map(point_of);
        points.min().unwrap_or(RestorePoint {
            unix_ms: now_ms,
            topic: None,
        })
    }

    /// Iterates over the ranges of the topics with `bucket = on`.
    pub(crate) fn uploading_ranges(&self) -> impl Iterator<Item = RangeId> {
        let topics = self.live_topics().map(|(_, topic)| topic);
        let uploading = topics.filter(|topic| topic.config().uploads());
        uploading.flat_map(|topic| topic.ranges.iter().copied())
    }

    /// Like [`Meta::bootstrap_again`], for the state in `fetched`. It also cuts each range, drops
    /// all holders, and forgets how to reach the old nodes and routers, which may still run.
    pub fn bootstrap_from_bucket(
        &mut self,
        lineage: Lineage,
        fetched: &FetchedBackup,
    ) -> Result<Restored, Refusal> {
        // The name has the time of the upload, and the leader may have taken the backup earlier.
        let reuse_ms = backup_reuse_ms(fetched.backup.len());
        let taken_ms = fetched.name.unix_ms.saturating_sub(reuse_ms);
        let mut restored = Restored {
            point: self.restore_point(taken_ms, |_| false),
            ..Restored::default()
        };
        self.bootstrap_again(lineage)?;
        for id in Vec::from_iter(self.live_topics().map(|(id, _)| id)) {
            let name = self.topics[&id].name.clone();
            let ranges = self.topics[&id].ranges.clone();
            ranges.into_iter().for_each(|range| self.cut(range));
            let is_usable = !is_group_log(&name) || self.has_group_snapshot(id);
            let objects = self.holdings.uploaded.get(id).count;
            match (if is_usable { objects } else { 0 }, is_internal(&name)) {
                // A log that has lost its snapshot could not be replayed. Routers make a new one.
                (0, true) => {
                    restored.lost_groups += u64::from(is_group_log(&name));
                    let ranges = self.topics[&id].ranges.clone();
                    for head in Vec::from_iter(ranges.iter().filter_map(|it| self.ranges[it].head))
                    {
                        self.add_orphan(head);
                    }
                    self.delete_topic(id)?;
                }
                (_, true) => {
                    restored.groups += 1;
                    if self.last_record_ms(id) >= restored.point.unix_ms {
                        restored.later_groups.push(name);
                    }
                }
                (0, false) => restored.empty_topics.push(name),
                (_, false) => restored.topics.push(name),
            }
        }
        self.forget_machines()?;

        let backup = KeptBackup {
            name: fetched.name,
            uptime_ms: self.uptime_ms,
            complete_until_ms: restored.point.unix_ms,
        };
        self.bucket.backups.push(backup);
        let known_version = fetched.newest.version;
        self.bucket.read_only = Some(ReadOnly::Unadopted { known_version });
        (self.bucket.is_restored, self.bucket.is_used) = (true, true);
        self.changed = Default::default();
        self.assert_invariants();
        Ok(restored)
    }

    /// Returns a Unix time by which the topic's sealed segments had all their records.
    fn last_record_ms(&self, topic: TopicId) -> u64 {
        let ids = self.topics[&topic]
            .ranges
            .iter()
            .flat_map(|it| self.chain(*it));
        let filled = ids
            .map(|id| self.record(id))
            .filter(|it| it.has_sealed_records());
        filled.map(|it| it.sealed_at_ms).max().unwrap_or(0)
    }

    /// Returns whether a replay finds a starting point in what the cut has left of a group's log.
    fn has_group_snapshot(&self, log: TopicId) -> bool {
        let topic = &self.topics[&log];
        topic.ranges.iter().all(|range| {
            let record = &self.ranges[range];
            let start = self.ranges[range].log_start();
            let end = record.head.and_then(|id| self.record(id).state.start());
            // A router deletes records only up to a segment with a snapshot. Otherwise snapshots
            // follow each other within a tenth of the retention.
            start.0 == 0
                || (record.floor == Some(start) && end > Some(start))
                || record.sealed_bytes >= topic.config().retention_bytes / 4
        })
    }

    /// Leaves the range with its uploaded segments, which lose their holders, and one head. The
    /// later segments become orphans (in no chain, but not deleted), because a disk or the bucket
    /// may still have them.
    fn cut(&mut self, range: RangeId) {
        let Some(head) = self.first_without_object(range) else {
            return;
        };
        let uploaded = Vec::from_iter(self.chain(range).take_while(|id| *id != head));
        if uploaded.is_empty() {
            self.forget_compaction(range);
        } else if let Some(end) = self.record(head).state.start() {
            self.cut_compaction(range, end);
        }
        if let Some(next) = self.record(head).next_in_chain() {
            for id in Vec::from_iter(self.chain(range).skip(uploaded.len() + 1)) {
                self.add_orphan(id);
            }
            self.reclaim_trees(vec![next]);
            self.reopen(head);
        }
        self.reserve_versions(head);
        let mut sealed_bytes = 0;
        let mut last_filled = None;
        for id in uploaded {
            self.set_holders(id, Vec::new());
            sealed_bytes += self.record(id).bytes;
            if self.record(id).provides_producer_table() {
                last_filled = Some(id);
            }
        }
        let record = self.range_mut(range);
        (record.sealed_bytes, record.last_filled) = (sealed_bytes, last_filled);
        (record.head, record.history) = (Some(head), Default::default());
    }

    /// Keeps the objects that the old cluster may have uploaded for a new head apart from this
    /// lineage's own, which has none of those records.
    fn reserve_versions(&mut self, head: SegmentId) {
        if self.format_level().number >= LEVEL_OF_0_4 {
            let first = self.record(head).holders_version;
            let end = first.saturating_add(RESERVED_VERSIONS);
            self.record_mut(head).holders_version = end;
            self.bucket.cut_heads.entry(head).or_insert(first..end).end = end;
        }
    }

    /// Undoes the seal of a segment.
    fn reopen(&mut self, id: SegmentId) {
        let old = self.record(id).clone();
        self.holdings.remove(&old);
        if old.is_output {
            self.counters.made += 1;
            self.counters.used += 1;
        }
        let is_intact = old.replicas.iter().all(|it| self.nodes.contains_key(it));
        let replicas = if is_intact {
            old.replicas.clone()
        } else {
            old.holders().to_vec()
        };
        let count = replicas.len() as u8;
        let mut head =
            self.new_record(old.range, old.prior, old.attempt, replicas, old.begin_right);
        head.state = SegmentState::Open {
            start: old.state.start().expect("a sealed segment has a start"),
        };
        head.ack_quorum = old.ack_quorum.clamp(count.min(2), count);
        head.primary_incarnation = old.primary_incarnation.or(Some(Default::default()));
        (head.chosen, head.attempts, head.config_index) = (true, old.attempts, old.config_index);
        head.holders_version = old.holders_version;
        *self.record_mut(id) = head;
        self.update_loads(id, |count| *count += 1);
    }

    /// Forgets the addresses of the old cluster, and what operators had planned for its nodes.
    fn forget_machines(&mut self) -> Result<(), Refusal> {
        for node in self.nodes.values_mut() {
            (node.draining, node.view.addr) = (false, String::new());
        }
        self.departures = Default::default();
        for router in self.routers().to_vec() {
            self.remove_router(&router.name)?;
        }
        Ok(())
    }
}
