//! Compares compactions over random logs with a plain model of compaction.

use super::*;
use bytes::Bytes;
use seamlog_wire::batch::{self, BatchBuilder, BatchError, Compression, DecodedRecord, EntryKind};
use seamlog_wire::compaction::CompactionRules;
use seamlog_wire::mix::SplitMix64;
use seamlog_wire::{Offset, ProducerId, txn};

type Outcome<T = ()> = Result<T, BatchError>;

/// The entries of a range from offset 0 on, and what metad knows about them.
#[derive(Default)]
struct Log {
    entries: Vec<Bytes>,
    end: Offset,
    clean: Offset,
    awaits_marker: bool,
}

impl Log {
    /// Appends one batch. Each pair is a key and a value.
    fn append(&mut self, pairs: &[(Option<u8>, Option<u8>)], compression: Compression) -> Outcome {
        let mut builder = BatchBuilder::new(compression, None);
        for (at, (key, value)) in (0..).zip(pairs) {
            let [key, value] = [key, value].map(|it| it.as_ref().map(std::slice::from_ref));
            builder.push(at * 7 % 5, key, value, &[])?;
        }
        self.entries
            .push(batch::stamped(builder.build()?, self.end)?);
        self.end = self.end.plus(pairs.len() as u64);
        Ok(())
    }

    /// Appends a transactional batch with a record for each of `keys`.
    fn write(&mut self, producer: u64, keys: &[u8]) -> Outcome {
        let pairs = Vec::from_iter(keys.iter().map(|key| (Some(*key), Some(0))));
        self.append(&pairs, Compression::None)?;
        let mut batch = self.entries.pop().unwrap_or_default().to_vec();
        batch::stamp_producer(&mut batch, (ProducerId(producer), 0, 0))?;
        self.entries.push(batch::in_transaction(batch.into()));
        Ok(())
    }

    fn mark(&mut self, producer: u64, outcome: txn::Outcome) -> Outcome {
        let number = self.end.0;
        let marker = batch::marker(&txn::Marker {
            producer: ProducerId(producer),
            epoch: 0,
            ending: txn::Ending::Decided { number, outcome },
        });
        self.entries.push(batch::stamped(marker?, self.end)?);
        self.end = self.end.plus(1);
        Ok(())
    }

    /// Runs a compaction over all entries, and returns whether it has kept new tombstones.
    fn compact(&mut self, floor: Offset, horizon: Offset, max_keys: u64) -> Outcome<bool> {
        let clean = self.clean;
        let rules = CompactionRules {
            floor,
            clean,
            horizon,
            max_keys,
        };
        let mut map = KeyMap::new(rules, |key| key[0].into());
        map.add(self.entries.concat().into())?;
        if map.rewind() {
            map.add(self.entries.concat().into())?;
        }
        let mut rewriter = Rewriter::new(map, Offset(0), self.end);
        let mut out = Vec::new();
        for step in self.entries.chunks(3) {
            let header = |entry| batch::BatchHeader::parse(entry);
            let first = header(&step[0])?;
            let last = header(&step[step.len() - 1])?;
            if !rewriter.is_superseded(first.base_offset..last.next_offset()) {
                out.extend(rewriter.rewrite(step.concat().into())?);
            }
        }
        out.extend(rewriter.cover_until(self.end)?);
        self.entries = batch::split(out.into()).collect::<Outcome<_>>()?;
        (self.clean, self.awaits_marker) = (rewriter.clean(), rewriter.awaits_marker());
        Ok(rewriter.has_new_tombstones())
    }

    /// Returns the records and the kinds of the entries. Asserts that they cover all offsets.
    fn read(&self) -> Outcome<(Vec<DecodedRecord>, Vec<EntryKind>)> {
        let mut records = Vec::new();
        let mut kinds = Vec::new();
        let mut next = Offset(0);
        for entry in &self.entries {
            let header = batch::BatchHeader::parse(entry)?;
            assert_eq!(header.base_offset, next);
            if header.kind == EntryKind::Records {
                records.extend(batch::records(entry)?);
            }
            kinds.push(header.kind);
            next = header.next_offset();
        }
        assert_eq!(next, self.end);
        Ok((records, kinds))
    }

    fn offsets(&self) -> Outcome<Vec<u64>> {
        Ok(self.read()?.0.iter().map(|it| it.offset.0).collect())
    }
}

#[test]
fn a_compaction_keeps_exactly_what_the_model_keeps() -> Outcome {
    for seed in 0..200 {
        let mut rng = SplitMix64(seed);
        let mut log = Log::default();
        let mut below = |bound: u64| rng.next_u64() % bound;
        let mut floor = Offset(0);
        let mut gaps = Vec::new();
        for _ in 0..6 {
            for _ in 0..1 + below(6) {
                let pairs = Vec::from_iter((0..1 + below(5)).map(|_| {
                    let has_key = seed % 4 > 0 || below(8) > 0;
                    let key = has_key.then(|| below(9) as u8);
                    (key, (below(4) > 0).then(|| below(256) as u8))
                }));
                log.append(
                    &pairs,
                    [Compression::None, Compression::Lz4][below(2) as usize],
                )?;
                if below(20) == 0 {
                    log.entries.push(batch::gap(log.end, 100)?);
                    log.end = log.end.plus(100);
                    gaps.push(log.end);
                }
            }
            if below(5) == 0 {
                floor = floor.max(Offset(below(log.end.0)));
            }
            let (old, old_clean) = (log.read()?.0, log.clean);
            let horizon = Offset(below(old_clean.0 + 1));
            let has_new = log.compact(floor, horizon, 1 + below(12))?;

            let is_tombstone = |it: &DecodedRecord| it.key.is_some() && it.value.is_none();
            let stays = |it: &&DecodedRecord| {
                let mut later = old.iter().filter(|other| other.offset > it.offset);
                let is_replaced =
                    later.any(|other| other.key == it.key && other.offset < log.clean);
                let has_expired = is_tombstone(it) && it.offset < horizon;
                it.offset >= floor
                    && (it.key.is_none() || !is_replaced)
                    && (!has_expired || it.offset.plus(1) == log.clean)
            };
            let (new, kinds) = log.read()?;
            assert_eq!(
                new,
                Vec::from_iter(old.iter().filter(stays).cloned()),
                "{seed}"
            );
            assert!(log.clean > old_clean, "{seed}");
            let is_new = |it: &DecodedRecord| (old_clean..log.clean).contains(&it.offset);
            assert_eq!(has_new, new.iter().any(|it| is_tombstone(it) && is_new(it)));

            gaps.retain(|end| *end > floor);
            let count = |kind| kinds.iter().filter(|it| **it == kind).count();
            assert_eq!(count(EntryKind::Gap), gaps.len());
            assert_ne!(kinds.last(), Some(&EntryKind::Empty), "{seed}");
            assert!(kinds.windows(2).all(|two| two != [EntryKind::Empty; 2]));
        }
    }
    Ok(())
}

#[test]
fn a_full_map_ends_inside_a_batch_and_the_next_compaction_goes_on() -> Outcome {
    let mut log = Log::default();
    let zero = Offset(0);
    let pairs = [
        (1, Some(0)),
        (2, Some(0)),
        (1, Some(1)),
        (3, Some(0)),
        (2, None),
        (4, Some(0)),
    ];
    log.append(
        &pairs.map(|(key, value)| (Some(key), value)),
        Compression::None,
    )?;
    assert!(!log.compact(zero, zero, 2)?);
    assert_eq!(
        (log.clean, log.offsets()?),
        (Offset(3), vec![1, 2, 3, 4, 5])
    );
    assert!(log.compact(zero, log.clean, 2)?);
    assert_eq!((log.clean, log.offsets()?), (Offset(5), vec![2, 3, 4, 5]));
    log.compact(zero, log.clean, 2)?;
    assert_eq!((log.clean, log.offsets()?), (Offset(6), vec![2, 3, 5]));
    Ok(())
}

#[test]
fn a_compaction_without_a_map_removes_only_what_lies_below_the_floor() -> Outcome {
    let mut log = Log::default();
    for _ in 0..3 {
        log.append(&[(Some(1), None), (None, Some(0))], Compression::Lz4)?;
    }
    log.compact(Offset(3), Offset(0), 0)?;
    assert_eq!((log.clean, log.offsets()?), (Offset(3), vec![3, 4, 5]));
    // The SDK of 0.2.0 can still read the range, because it starts at the floor.
    for entry in &log.entries[1..] {
        assert!(!batch::BatchHeader::parse(entry)?.is_compacted());
    }
    log.compact(Offset(9), Offset(0), 0)?;
    assert_eq!((log.clean, log.offsets()?), (Offset(6), vec![]));
    Ok(())
}

#[test]
fn only_a_committed_record_replaces_another_and_a_compaction_stops_at_an_open_transaction()
-> Outcome {
    let mut log = Log::default();
    let zero = Offset(0);
    log.append(&[(Some(1), Some(0)), (Some(2), Some(0))], Compression::None)?;
    log.write(7, &[1])?;
    log.write(8, &[2, 3])?;
    log.write(9, &[3])?;
    log.mark(7, txn::Outcome::Abort)?;
    log.mark(8, txn::Outcome::Commit)?;
    log.compact(zero, zero, 100)?;
    assert_eq!((log.clean, log.offsets()?), (Offset(5), vec![0, 3, 4, 5]));
    assert!(log.awaits_marker && !batch::has_transactions(&log.entries[..3].concat()));

    log.mark(9, txn::Outcome::Commit)?;
    log.compact(zero, zero, 100)?;
    assert_eq!((log.clean, log.offsets()?), (Offset(9), vec![0, 3, 5]));
    assert!(!log.awaits_marker && !batch::has_transactions(&log.entries.concat()));
    Ok(())
}

#[test]
fn the_rules_of_a_merge_keep_each_entry_byte_for_byte() -> Outcome {
    let mut log = Log::default();
    log.append(&[(Some(1), Some(0)), (Some(1), None)], Compression::Lz4)?;
    log.write(7, &[1])?;
    log.mark(7, txn::Outcome::Abort)?;
    log.entries.push(batch::gap(log.end, 100)?);
    log.end = log.end.plus(100);
    log.write(8, &[2])?;
    let (entries, rules) = (log.entries.clone(), CompactionRules::KEEP_ALL);
    log.clean = rules.clean;
    log.compact(rules.floor, rules.horizon, rules.max_keys)?;
    assert_eq!(log.entries, entries);
    Ok(())
}

#[test]
fn a_map_without_room_for_more_outcomes_awaits_no_marker() -> Outcome {
    let mut log = Log::default();
    let zero = Offset(0);
    for _ in 0..2 {
        log.write(7, &[1])?;
        log.mark(7, txn::Outcome::Abort)?;
    }
    for (clean, offsets) in [(2, vec![2]), (4, vec![])] {
        log.compact(zero, zero, 1)?;
        assert_eq!((log.clean, log.offsets()?), (Offset(clean), offsets));
        assert!(!log.awaits_marker);
    }
    Ok(())
}

#[test]
fn a_floor_inside_an_open_transaction_leaves_the_rest_undecided() -> Outcome {
    for max_keys in [0, 100] {
        let mut log = Log::default();
        log.write(7, &[1, 2, 3])?;
        log.compact(Offset(1), Offset(0), max_keys)?;
        assert_eq!((log.clean, log.offsets()?), (Offset(1), vec![1, 2]));
        log.mark(7, txn::Outcome::Abort)?;
        log.compact(Offset(1), Offset(0), 100)?;
        assert_eq!((log.clean, log.offsets()?), (Offset(4), vec![]));
    }
    Ok(())
}
