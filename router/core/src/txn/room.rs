//! Bounds the memory of one range of the transaction log, so that no principal crowds others out.
//!
//! A transactional id is *busy* while it has an open or a decided transaction. A principal's busy
//! ids may take as many bytes as then remain free (ADR 69). When memory is full, idle ids are
//! evicted: first the oldest of the principal that holds most. The state machine then keeps only
//! their [last commits](super::commits).

use super::entry::{Answer, Participants, Request, Verdict};
use super::state::{IdState, Transactions};
use seamlog_wire::ProducerId;
use seamlog_wire::txn::Outcome;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

/// The most bytes of all ids. The log's retention holds two snapshots of them and the commits.
pub(super) const MAX_BYTES: usize = 2 << 20;
const MAX_BUSY_BYTES: usize = MAX_BYTES / 2;
/// The state machine forgets an id that has been idle for this long, as Kafka does.
const MAX_IDLE_MS: i64 = 7 * 24 * 3_600_000;

// These estimates cover both the memory and a snapshot.
const ID_BYTES: usize = 320;
const TRANSACTION_BYTES: usize = 192;
const TOPIC_BYTES: usize = 96;
const RANGE_BYTES: usize = 8;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Room {
    bytes: usize,
    busy: BTreeSet<String>,
    /// The bytes of the busy ids, by principal.
    busy_bytes: BTreeMap<String, usize>,
}

fn is_busy(state: &IdState) -> bool {
    state.open.is_some() || state.decided.is_some()
}

fn bytes_of(id: &str, state: &IdState) -> usize {
    let decided = state.decided.as_deref().map(|it| &it.transaction);
    let all = state.open.as_deref().into_iter().chain(decided);
    let transactions = all.map(|it| TRANSACTION_BYTES + added_bytes(&it.participants, None));
    ID_BYTES + 2 * (id.len() + state.principal.len()) + transactions.sum::<usize>()
}

/// Returns the bytes of those participants that are not `known`.
fn added_bytes(added: &Participants, known: Option<&Participants>) -> usize {
    let topics = added
        .iter()
        .map(|(id, topic)| match known.and_then(|known| known.get(id)) {
            Some(known) => RANGE_BYTES * topic.indices.difference(&known.indices).count(),
            None => TOPIC_BYTES + topic.name.len() + RANGE_BYTES * topic.indices.len(),
        });
    topics.sum()
}

impl Transactions {
    /// Estimates the memory of the state, and the size of its snapshot.
    pub fn memory_bytes(&self) -> usize {
        self.room.bytes + self.commits.bytes
    }

    /// Returns how full the memory for the commits of forgotten ids is. At 100 it drops the oldest
    /// commits before they expire.
    pub fn commits_used_percent(&self) -> u8 {
        self.commits.used_percent()
    }

    /// Returns the ids with an open or a decided transaction.
    pub fn busy(&self) -> impl Iterator<Item = (&str, &IdState)> {
        let ids = self.room.busy.iter();
        ids.map(|id| (id.as_str(), &self.ids[id]))
    }

    /// Returns the busy ids by the producers whose transactions they may end.
    pub fn busy_by_producer(&self) -> BTreeMap<ProducerId, (&str, &IdState)> {
        let mut found = BTreeMap::new();
        for (id, state) in self.busy() {
            found.insert(state.instance.id, (id, state));
            found.extend(state.decided.iter().map(|it| (it.by.id, (id, state))));
        }
        found
    }

    /// Returns false for an `Add` whose principal would hold more than remains free.
    pub(super) fn has_room(&self, id: &str, request: &Request) -> bool {
        let (Request::Add { participants, .. }, Some(state)) = (request, self.ids.get(id)) else {
            return true;
        };
        let added = match &state.open {
            Some(open) => added_bytes(participants, Some(&open.participants)),
            None => {
                let wakes = if is_busy(state) {
                    0
                } else {
                    bytes_of(id, state)
                };
                wakes + TRANSACTION_BYTES + added_bytes(participants, None)
            }
        };
        let held = &self.room.busy_bytes;
        let own = held.get(&state.principal).copied().unwrap_or(0) + added;
        added == 0 || own + held.values().sum::<usize>() + added <= MAX_BUSY_BYTES
    }

    /// Changes the state of `id`, and counts it anew.
    pub(super) fn change(
        &mut self,
        id: &str,
        change: impl FnOnce(&mut IdState) -> Verdict,
    ) -> Verdict {
        let Some((id, mut state)) = self.remove(id) else {
            return Answer::UnknownProducer.into();
        };
        let verdict = change(&mut state);
        self.insert(id, state);
        verdict
    }

    pub(super) fn insert(&mut self, id: String, state: IdState) {
        let room = &mut self.room;
        let bytes = bytes_of(&id, &state);
        room.bytes += bytes;
        if is_busy(&state) {
            room.busy.insert(id.clone());
            *room.busy_bytes.entry(state.principal.clone()).or_default() += bytes;
        }
        self.ids.insert(id, state);
        if room.bytes > MAX_BYTES {
            self.make_room();
        }
    }

    fn remove(&mut self, id: &str) -> Option<(String, IdState)> {
        let (id, state) = self.ids.remove_entry(id)?;
        let room = &mut self.room;
        let bytes = bytes_of(&id, &state);
        room.bytes -= bytes;
        if room.busy.remove(&id) {
            let held = room.busy_bytes.get_mut(&state.principal);
            let held = held.expect("a busy id counts against its principal");
            *held -= bytes;
            if *held == 0 {
                room.busy_bytes.remove(&state.principal);
            }
        }
        Some((id, state))
    }

    /// Evicts idle ids until an eighth of `MAX_BYTES` is free, so that this full scan is rare.
    fn make_room(&mut self) {
        let mut idle = BTreeMap::<&str, Vec<_>>::new();
        for (id, state) in self.ids.iter().filter(|(_, it)| !is_busy(it)) {
            let own = idle.entry(&state.principal).or_default();
            own.push((state.changed_at, bytes_of(id, state), id));
        }
        let mut holders = BinaryHeap::from_iter(idle.into_values().map(|mut own| {
            own.sort_unstable_by(|a, b| b.cmp(a));
            (own.iter().map(|it| it.1).sum::<usize>(), own)
        }));
        let mut left = self.room.bytes;
        let mut forgotten = Vec::new();
        while left > MAX_BYTES / 8 * 7
            && let Some((held, mut own)) = holders.pop()
            && let Some((_, bytes, oldest)) = own.pop()
        {
            left -= bytes;
            forgotten.push(oldest.clone());
            holders.push((held - bytes, own));
        }
        let forgotten = Vec::from_iter(forgotten.iter().filter_map(|id| Some(self.remove(id)?.1)));
        let committed = forgotten
            .into_iter()
            .filter(|it| it.last_outcome == Some(Outcome::Commit));
        self.commits
            .extend(committed.map(|it| (it.principal, it.instance, it.changed_ms)));
    }

    pub(super) fn forget_old(&mut self, now_ms: i64) {
        let is_old = |it: &IdState| now_ms.saturating_sub(it.changed_ms) > MAX_IDLE_MS;
        let old = self.ids.iter().filter(|(_, it)| is_old(it) && !is_busy(it));
        for id in Vec::from_iter(old.map(|(id, _)| id.clone())) {
            self.remove(&id);
        }
        self.commits
            .forget_before(now_ms.saturating_sub(MAX_IDLE_MS));
    }
}
