//! Checks each swap of compaction against the nodes' files (invariants C1 and C2), and each
//! deletion of its inputs against their backups of metad (invariant C3). A failed check panics.
//!
//! The records of the inputs join those that readers have seen. So the final check of the log still
//! covers the records that no reader got before a compaction removed them.

use super::{RecordId, slowest_us};
use crate::host;
use crate::world::coverage::Situation;
use crate::world::files::{sealed_offsets, sound_batches};
use crate::world::process::id_of;
use crate::world::servers::node_dir;
use crate::world::{MS, World};
use bytes::Bytes;
use metad_core::Meta;
use seamlog_wire::batch::{self, BatchHeader, DecodedRecord, EntryKind};
use seamlog_wire::copies::Digest;
use seamlog_wire::{NodeId, Offset, RangeId, SegmentId, backup};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

#[derive(Default)]
pub struct Compactions {
    /// The entries of each closed copy, from before any fault could harm its file.
    entries: BTreeMap<(SegmentId, Digest), Vec<Bytes>>,
    /// When the first compaction was planned that left each record below the clean offset.
    cleaned_at: BTreeMap<(RangeId, Offset), u64>,
    /// The swap of each input that metad has not reclaimed yet.
    replaced: BTreeMap<SegmentId, Swap>,
    /// The offset up to which compactions have replaced each range's segments.
    pub(super) ends: BTreeMap<RangeId, Offset>,
}

#[derive(Clone, Copy)]
struct Swap {
    /// The id of the first output.
    compaction: SegmentId,
    version: u64,
    /// The number of nodes that the cluster had.
    nodes: usize,
}

/// What some consecutive segments hold.
#[derive(Default)]
struct Contents {
    offsets: Option<Range<Offset>>,
    records: BTreeMap<Offset, DecodedRecord>,
    gaps: Vec<Range<Offset>>,
}

impl World {
    /// Remembers the entries of a copy that `node` lists as closed, if its file has that digest.
    pub(super) fn note_entries(&mut self, node: NodeId, segment: SegmentId, digest: Digest) {
        let known = &mut self.oracle.compactions.entries;
        let restores = self.plan.bucket.as_ref().is_some_and(|it| it.restores);
        if !(self.plan.replaces_segments() || restores) || known.contains_key(&(segment, digest)) {
            return;
        }
        let mut entries = Vec::new();
        let mut sum = Digest::EMPTY;
        let mut next = None;
        for batch in sound_batches(node, segment).unwrap_or_default() {
            if sum != digest && next.is_none_or(|next| next == batch.offsets().start) {
                (sum, next) = (sum.with(&batch.header), Some(batch.offsets().end));
                entries.push(batch.bytes);
            }
        }
        if sum == digest {
            known.insert((segment, digest), entries);
        }
    }

    /// Checks a step of compaction that has turned the state `before` into the present one.
    pub(super) fn check_compaction(&mut self, before: &Meta, range: RangeId) {
        let [old, new] = [before, &self.meta].map(|meta| Vec::from_iter(meta.chain(range)));
        for id in &old {
            let stays = self.meta.segment(*id);
            let stays = stays.is_some_and(|view| !view.state.is_discarded());
            assert!(
                stays,
                "C3: a compaction deletes {id}, which is in the chain"
            );
        }
        let inputs = Vec::from_iter(old.iter().copied().filter(|id| !new.contains(id)));
        let outputs = Vec::from_iter(new.iter().copied().filter(|id| !old.contains(id)));
        if old != new {
            self.check_segments(before, range, &inputs, &outputs);
        }
        if old != new && before.is_merging(range) {
            self.check_merge(before, range, &inputs, &outputs);
        } else if old != new {
            self.reached(Situation::CompactionSwapped, true);
            let old = self.contents(before, &inputs);
            let new = self.contents(&self.meta, &outputs);
            self.check_records(range, outputs[0], &old, &new);
        }
        for (id, swap) in std::mem::take(&mut self.oracle.compactions.replaced) {
            if self.sealed_view(id).is_some() {
                self.oracle.compactions.replaced.insert(id, swap);
            } else {
                self.check_backups(id, swap);
            }
        }
    }

    /// Checks the inputs' ages and the outputs' copies, and records the swap.
    fn check_segments(
        &mut self,
        before: &Meta,
        range: RangeId,
        inputs: &[SegmentId],
        outputs: &[SegmentId],
    ) {
        let config = self.config_of(range).expect("the topic exists");
        let swap = Swap {
            compaction: outputs[0],
            version: self.meta.version(),
            nodes: self.meta.nodes().count(),
        };
        let mut sealed_at = BTreeMap::new();
        for &id in inputs {
            let at = self.oracle.health.seal_proposed_at[&id];
            let age_us = host::now_us() - at;
            let is_old = slowest_us(age_us + MS) / MS >= config.min_compaction_lag_ms;
            assert!(
                is_old,
                "C2: a compaction takes {id} at the age of {age_us} us"
            );
            let offsets = before.segment(id).as_ref().and_then(sealed_offsets);
            sealed_at.extend(offsets.filter(|it| !it.is_empty()).map(|it| (it.end, at)));
            self.oracle.compactions.replaced.insert(id, swap);
        }
        for &id in outputs {
            let view = self.sealed_view(id).expect("an output is sealed");
            self.assert_enough_copies(&view, "C2: metad swaps an output in");
            let end = sealed_offsets(&view).expect("it is sealed").end;
            let at = sealed_at
                .get(&end)
                .expect("C1: an output ends with an input");
            self.oracle.health.seal_proposed_at.insert(id, *at);
            let replaced = self.oracle.compactions.ends.entry(range).or_default();
            *replaced = end.max(*replaced);
        }
        self.reached(Situation::SeveralOutputs, outputs.len() > 1);
    }

    /// Returns the records that the nodes have had in consecutive sealed segments of `meta`.
    pub(in crate::world) fn records_in(
        &self,
        meta: &Meta,
        segments: &[SegmentId],
    ) -> Vec<(Offset, RecordId)> {
        let records = self.contents(meta, segments).records.into_values();
        let id_of = |it: &DecodedRecord| {
            RecordId::of(it.value.as_ref(), it.headers.first().map(|it| &it.1))
        };
        records.map(|it| (it.offset, id_of(&it))).collect()
    }

    /// Returns the entries that the nodes have had in a sealed segment of `meta`.
    pub(super) fn entries_of(&self, meta: &Meta, id: SegmentId) -> &[Bytes] {
        let known = &self.oracle.compactions.entries;
        let entries = meta.digest(id).and_then(|digest| known.get(&(id, digest)));
        entries.unwrap_or_else(|| panic!("C1: no node has had all of {id}"))
    }

    fn contents(&self, meta: &Meta, segments: &[SegmentId]) -> Contents {
        let mut contents = Contents::default();
        for &id in segments {
            for entry in self.entries_of(meta, id) {
                let header = BatchHeader::parse(entry).expect("it was parsed before");
                let base = header.base_offset;
                let next = header.next_offset();
                let covered = contents.offsets.get_or_insert(base..base);
                assert_eq!(covered.end, base, "C1: the entries of {id} skip offsets");
                covered.end = next;
                match header.kind {
                    EntryKind::Records => {
                        let records = batch::records(entry).expect("C1: a batch is readable");
                        let records = records.into_iter().map(|it| (it.offset, it));
                        contents.records.extend(records);
                    }
                    EntryKind::Gap => contents.gaps.push(base..next),
                    EntryKind::Empty | EntryKind::Marker(_) => {}
                }
            }
        }
        contents
    }

    /// Compares the outputs' records with the inputs', and lets readers skip the removed ones.
    fn check_records(
        &mut self,
        range: RangeId,
        compaction: SegmentId,
        old: &Contents,
        new: &Contents,
    ) {
        let index = self.range_index(range);
        let clean = self.meta.clean_offset(range);
        let start = self.oracle.readers.log_start(index);
        assert_eq!(
            old.offsets, new.offsets,
            "C1: {compaction} has other offsets"
        );
        let gaps =
            |it: &Contents| Vec::from_iter(it.gaps.iter().filter(|it| it.end > start).cloned());
        assert_eq!(
            gaps(old),
            gaps(new),
            "C1: {compaction} has other gap entries"
        );
        for gap in &old.gaps {
            self.oracle.readers.gap_shown(index, gap.clone());
        }
        let mut kept_keys = BTreeSet::new();
        let planned_at = self.oracle.health.changed_at[&compaction];
        for (&offset, record) in &new.records {
            assert_eq!(
                old.records.get(&offset),
                Some(record),
                "C1: {compaction} changes a record"
            );
            let is_first = kept_keys.insert(&record.key);
            assert!(
                is_first || offset >= clean,
                "C2: {compaction} keeps the key of {offset} twice"
            );
            if offset < clean {
                let times = &mut self.oracle.compactions.cleaned_at;
                times.entry((range, offset)).or_insert(planned_at);
            }
        }
        let last = BTreeMap::from_iter(old.records.values().map(|it| (&it.key, it.offset)));
        for (&offset, record) in &old.records {
            let id = RecordId::of(
                record.value.as_ref(),
                record.headers.first().map(|it| &it.1),
            );
            self.oracle.readers.shown(index, offset, id);
            let is_last = last[&record.key] == offset;
            if new.records.contains_key(&offset) || (is_last && offset < start) {
                continue;
            }
            if is_last {
                let may_go = self.is_expired(range, record) && !kept_keys.contains(&record.key);
                assert!(
                    may_go,
                    "C2: {compaction} removes {record:?}, the last of its key"
                );
                self.reached(Situation::TombstoneRemoved, true);
            }
            self.oracle.readers.removed(index, offset);
        }
        let end = new.offsets.as_ref().map(|it| it.end);
        self.reached(Situation::KeyMapFull, Some(clean) < end);
    }

    fn is_expired(&self, range: RangeId, record: &DecodedRecord) -> bool {
        let retention_ms = self.plan.topic.tombstone_retention_ms;
        let since = self
            .oracle
            .compactions
            .cleaned_at
            .get(&(range, record.offset));
        let is_old = |at: &u64| slowest_us(host::now_us() - at + MS) / MS >= retention_ms;
        record.value.is_none() && since.is_some_and(is_old)
    }

    /// Asserts that most nodes have a backup with the swap, or may have lost one with their disk.
    fn check_backups(&mut self, input: SegmentId, swap: Swap) {
        let has_had = |n: &u8| {
            let node = self.node_by_id(id_of(*n));
            let file = node_dir(*n, "").contents("metad-backup");
            let version = file.and_then(|bytes| backup::version_of(&bytes));
            version >= Some(swap.version)
                || node.lost_below > swap.compaction
                || node.has_foreign_disk
        };
        let count = (0..self.plan.sizes.segds).filter(has_had).count();
        assert!(
            count * 2 > swap.nodes.min(self.meta.nodes().count()),
            "C3: metad deletes {input}, and only {count} nodes have a backup without it"
        );
        self.reached(Situation::InputDeleted, true);
    }
}
