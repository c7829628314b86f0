//! Decides which records a native (SDK) client may append to a group's log (ADR 71).
//!
//! Members stop at an entry that they cannot read, and routers replay these logs too. So a client
//! may append only what the SDK could have written.

use super::{Group, MAX_MEMBERS, MAX_RANGES};
use crate::entry::{Action, FORMAT_OF_0_3, GroupEntry};
use crate::kafka::MAX_NAME_BYTES;
use seamlog_wire::batch::{self, BatchHeader, Codec};
use seamlog_wire::topic::MAX_NAME_LEN;
use seamlog_wire::{ErrorCode, WireError};

// The SDK's batches stay well below these two limits, which bound the work of decoding.
const MAX_BATCH_BYTES: usize = 2 << 20;
const MAX_BATCH_RECORDS: u32 = 16_384;
/// A snapshot's counters must be below this value. No log is long enough to overflow them then.
const MAX_COUNTER: u64 = 1 << 62;

/// Checks each record of a client's batch. Fails with `BadBatch`, or with the error of a malformed
/// batch.
pub fn admit_batch(payload: &bytes::Bytes) -> Result<(), WireError> {
    let refusal = |why: &str| {
        let detail = format!("this is the log of a consumer group, and {why}");
        WireError::refused(ErrorCode::BadBatch, detail)
    };
    let header = BatchHeader::parse(payload)?.with_all_records()?;
    if header.compression != Codec::None
        || payload.len() > MAX_BATCH_BYTES
        || header.record_count > MAX_BATCH_RECORDS
    {
        return Err(refusal("it takes only small batches without compression"));
    }
    for record in batch::records(payload)? {
        admit_value(&record.value.unwrap_or_default()).map_err(refusal)?;
    }
    Ok(())
}

fn admit_value(value: &[u8]) -> Result<(), &'static str> {
    let entry = GroupEntry::decode(value).map_err(|_| "the record is none of its entries")?;
    if entry.has_many_ranges() && value[0] < FORMAT_OF_0_3 {
        return Err("only a client of 0.3.0 or later may add a topic with more than 256 ranges");
    }
    let is_plausible = match &entry {
        // The work of a rebalance grows with the square of a member's topics, and their names.
        GroupEntry::Member {
            act: Action::Join { topics, .. },
            ..
        } => topics.len() == 1 && topics[0].topic.len() <= MAX_NAME_LEN,
        GroupEntry::Snapshot { group, .. } => group.is_plausible(),
        GroupEntry::Kafka { .. } | GroupEntry::Marker(_) | GroupEntry::Membership(_) => false,
        GroupEntry::Member { .. }
        | GroupEntry::Evict { .. }
        | GroupEntry::Reset { .. }
        | GroupEntry::Forget { .. }
        | GroupEntry::Grow { .. } => true,
    };
    is_plausible
        .then_some(())
        .ok_or("no member writes such an entry")
}

impl Group {
    /// Whether a native member could have this state, as far as a state machine relies on that.
    fn is_plausible(&self) -> bool {
        let (records, bytes) = self.since_snapshot();
        let mut topics = self.topics.values();
        // A longer text would break the list of all groups for old Kafka clients.
        let protocol_type = self.round().map(|it| it.protocol_type.as_str());
        let mut listed = self.name().into_iter().chain(protocol_type);
        self.generation.max(records).max(bytes) < MAX_COUNTER
            && listed.all(|text| text.len() <= MAX_NAME_BYTES)
            && self.kafka_members().is_empty()
            && !self.has_txn_states()
            && !self.has_membership()
            && self.members.len() <= MAX_MEMBERS
            && self.members.values().all(|it| it.topics.len() == 1)
            && topics.all(|it| it.ownerships.len() <= MAX_RANGES as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::{MemberId, Subscription, Writer};
    use crate::kafka::{KafkaChange, Round};
    use seamlog_wire::{Offset, TopicId};

    fn topic() -> Subscription {
        Subscription {
            topic: "t".into(),
            id: TopicId(1),
            ranges: 2,
        }
    }

    fn join(topics: usize) -> GroupEntry {
        let act = Action::Join {
            label: String::new(),
            is_instance: false,
            session_timeout_ms: 1,
            topics: vec![topic(); topics],
        };
        GroupEntry::Member {
            member: MemberId {
                session: 1,
                rejoins: 0,
            },
            seq: 0,
            act,
        }
    }

    fn is_admitted(entry: &GroupEntry) -> bool {
        admit_value(&entry.encode()).is_ok()
    }

    #[test]
    fn only_a_members_entry_is_admitted() {
        assert!(admit_value(b"hello").is_err() && admit_value(b"").is_err());
        assert!(is_admitted(&join(1)) && !is_admitted(&join(2)));
        let grow = GroupEntry::Grow { topic: topic() };
        assert!(is_admitted(&grow));
        let writer = Writer {
            id: 1,
            read_until: Offset(0),
        };
        let change = KafkaChange::Alive;
        assert!(!is_admitted(&GroupEntry::Kafka { writer, change }));
    }

    #[test]
    fn release_0_2_neither_folds_nor_writes_an_entry_with_more_ranges_than_it_allows() {
        let grow = |ranges| GroupEntry::Grow {
            topic: Subscription { ranges, ..topic() },
        };
        let (old, mut new) = (grow(256).encode(), grow(257).encode());
        assert_eq!((old[0], new[0], admit_value(&new)), (3, 4, Ok(())));
        new[0] = old[0];
        assert!(admit_value(&new).is_err());
        let at = Offset(2);
        let mut group = Group::default();
        group.apply(Offset(0), 1, Some(&join(1)));
        group.apply(Offset(1), 1, Some(&grow(MAX_RANGES)));
        assert_eq!(GroupEntry::Snapshot { at, group }.encode()[0], 4);
    }

    #[test]
    fn no_entry_brings_an_overlong_name() {
        for excess in [0, 1] {
            let mut entry = join(1);
            if let GroupEntry::Member {
                act: Action::Join { topics, .. },
                ..
            } = &mut entry
            {
                topics[0].topic = "t".repeat(MAX_NAME_LEN + excess);
            }
            assert_eq!(is_admitted(&entry), excess == 0);
            let at = Offset(0);
            let mut group = Group::default();
            let round = Round {
                protocol_type: "p".repeat(MAX_NAME_BYTES + excess),
                ..Round::default()
            };
            let writer = Writer {
                id: 1,
                read_until: at,
            };
            group.apply_change(at, writer, &KafkaChange::Round(round));
            assert_eq!(
                is_admitted(&GroupEntry::Snapshot { at, group }),
                excess == 0
            );
        }
    }

    #[test]
    fn a_snapshot_whose_fold_would_overflow_is_refused() {
        let snapshot = |forge: fn(&mut Group)| {
            let at = Offset(1);
            let mut group = Group::default();
            group.apply(Offset(0), 1, Some(&join(1)));
            forge(&mut group);
            is_admitted(&GroupEntry::Snapshot { at, group })
        };
        assert!(snapshot(|_| ()));
        assert!(!snapshot(|it| it.generation = u64::MAX));
        assert!(!snapshot(|it| it.records_since_snapshot = u64::MAX));
        assert!(!snapshot(|it| it.bytes_since_snapshot = u64::MAX));
    }
}
