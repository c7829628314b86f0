//! Remembers the last commit of each transactional id that the state machine has evicted to stay
//! within its memory limit (ADR 113).
//!
//! Flink repeats its last commit when a job starts again, and takes a new id for each checkpoint.
//! Such a repetition needs only the instance (the producer id and the epoch). These records change
//! no other state of the state machine, so routers that lack them still agree on every transaction.

use bytes::Bytes;
use seamlog_wire::txn::Instance;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A record has the producer id, the epoch, and the minute of the commit since 1970.
const RECORD_BYTES: usize = INSTANCE_BYTES + 4;
const INSTANCE_BYTES: usize = 8 + 2;
/// An estimate of what a principal takes beside its name.
const PRINCIPAL_BYTES: usize = 96;
/// The 16 ranges of the log have room for 1.28 million commits.
const MAX_BYTES: usize = 80_000 * RECORD_BYTES;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Commits {
    /// The records of each principal, oldest first.
    records: BTreeMap<String, Bytes>,
    pub bytes: usize,
}

fn encode(instance: Instance) -> [u8; INSTANCE_BYTES] {
    let mut bytes = [0; INSTANCE_BYTES];
    bytes[..8].copy_from_slice(&instance.id.0.to_be_bytes());
    bytes[8..].copy_from_slice(&instance.epoch.to_be_bytes());
    bytes
}

/// Rounds up, so that no record expires early.
fn minute_of(unix_ms: i64) -> [u8; 4] {
    u32::try_from(unix_ms.max(0) / 60_000 + 1)
        .unwrap_or(u32::MAX)
        .to_be_bytes()
}

impl Commits {
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Returns how much of `MAX_BYTES` the records take.
    pub fn used_percent(&self) -> u8 {
        (self.bytes * 100).div_ceil(MAX_BYTES).min(100) as u8
    }

    pub fn contains(&self, instance: Instance) -> bool {
        let wanted = encode(instance);
        let mut all = self
            .records
            .values()
            .flat_map(|it| it.as_chunks::<RECORD_BYTES>().0);
        all.any(|record| record.starts_with(&wanted))
    }

    /// Adds the commits of these principals and instances, each at its time in milliseconds since
    /// 1970. If they do not fit, the principal with the most records loses its oldest.
    pub fn extend(&mut self, commits: impl IntoIterator<Item = (String, Instance, i64)>) {
        let mut added = BTreeMap::<String, Vec<u8>>::new();
        for (principal, instance, unix_ms) in commits {
            let own = added.entry(principal).or_default();
            own.extend(encode(instance).into_iter().chain(minute_of(unix_ms)));
        }
        for (principal, new) in added {
            let own = self.records.entry(principal).or_default();
            *own = [own, &new[..]].concat().into();
        }
        self.count();
        while self.bytes > MAX_BYTES
            && let Some(most) = self.records.values_mut().max_by_key(|it| it.len())
        {
            let count = (most.len() / RECORD_BYTES).div_ceil(128);
            *most = Bytes::copy_from_slice(most.get(count * RECORD_BYTES..).unwrap_or_default());
            self.count();
        }
    }

    /// Forgets the commits from before `unix_ms`.
    pub fn forget_before(&mut self, unix_ms: i64) {
        let is_old =
            |record: &&[u8; RECORD_BYTES]| record[INSTANCE_BYTES..] < minute_of(unix_ms)[..];
        for own in self.records.values_mut() {
            if let old @ 1.. = own.as_chunks().0.iter().take_while(is_old).count() {
                *own = Bytes::copy_from_slice(&own[old * RECORD_BYTES..]);
            }
        }
        self.count();
    }

    fn count(&mut self) {
        self.records.retain(|_, own| own.len() >= RECORD_BYTES);
        let sizes = self.records.iter();
        self.bytes = sizes
            .map(|(name, own)| PRINCIPAL_BYTES + name.len() + own.len())
            .sum();
    }
}

#[cfg(test)]
#[test]
fn the_principal_with_the_most_commits_loses_its_oldest() {
    let instance = |id| Instance {
        id: seamlog_wire::ProducerId(id),
        epoch: 0,
    };
    let of = |name: &'static str, ids: std::ops::Range<u64>| {
        ids.map(move |id| (name.to_owned(), instance(id), id as i64 * 1_000))
    };
    let mut commits = Commits::default();
    commits.extend(of("modest", 0..10).chain(of("greedy", 10..70_000)));
    assert!(commits.contains(instance(10)) && commits.used_percent() == 88);
    commits.extend(of("greedy", 70_000..90_000));
    let found =
        |commits: &Commits| [0, 10, 20_000, 89_999].map(|id| commits.contains(instance(id)));
    assert_eq!(found(&commits), [true, false, true, true]);
    assert!(commits.bytes <= MAX_BYTES && commits.used_percent() == 100);
    commits.forget_before(20_000_000);
    assert_eq!(found(&commits), [false, false, true, true]);
    commits.forget_before(20_060_000);
    assert_eq!(found(&commits), [false, false, false, true]);
}
