//! A small model of a cluster around one forwarder, with rolls, broken streams, recoveries, late
//! metadata and late answers.

use crate::support::*;
use bytes::Bytes;
use router_core::Chains;
use router_core::forwarder::*;
use seamlog_wire::meta::{MetaItem, NodeState, SegmentState};
use seamlog_wire::msg::FromSegd;
use seamlog_wire::{Certainty, ErrorCode, Machine, Offset, ProducerId, SegmentId, WireError};
use std::collections::{BTreeMap, VecDeque};

/// A batch of one record: append number `seq` of client stream `client`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    client: u64,
    seq: u64,
    /// The producer id and the producer's sequence, from the client or from the router.
    producer: Option<(u64, i32)>,
}

#[derive(Debug, Default)]
struct ModelSegment {
    /// The segment that this one was prepared to succeed; `None` for the first.
    prior: Option<u64>,
    /// The first offset; 0 until the segment is begun.
    start: u64,
    /// True once the segment has its start and takes appends.
    begun: bool,
    /// The accepted batches in offset order, committed or not.
    entries: Vec<Entry>,
    /// The appends that arrived before the segment was begun, with their stream and `seq`.
    held: Vec<(UpstreamId, u64, Entry)>,
    /// The successor, once a switch or a recovery has chosen it.
    next: Option<u64>,
    /// True once the end and the successor are final.
    decided: bool,
    /// True if a recovery decided the end.
    recovered: bool,
    /// The number of `entries` that are committed.
    committed: usize,
    /// True if a recovery has fenced the primary, which then never answers again.
    fenced: bool,
    /// True if another segment was chosen in place of this one.
    dead: bool,
    /// True once metad has recorded the seal.
    recorded: bool,
}

/// One append stream from the router, as the segment's primary sees it.
#[derive(Debug, Default)]
pub struct ModelUpstream {
    pub segment: u64,
    /// The appends on their way to the primary, with their `seq`.
    pub to: VecDeque<(u64, Entry)>,
    /// The answers on their way to the router.
    from: VecDeque<FromSegd>,
    /// The accepted appends whose ack waits for the commit, with their `seq`.
    owed: Vec<(u64, Entry)>,
    /// The `seq` of the last accepted append.
    accepted_through: Option<u64>,
    /// True once the primary has sent `Moved`. It ignores further appends.
    stopped: bool,
    /// The `seq` of each append that came as `Resume`.
    resumed: Vec<u64>,
}

/// The forwarder under test and the cluster around it. Clients 0 and 1 have a producer id.
/// Client 2 has none, as below format level 4, and the router numbers the batches of client 3.
pub struct World {
    /// The time in microseconds.
    now: u64,
    /// Every segment and candidate so far, by id from 1.
    segments: BTreeMap<u64, ModelSegment>,
    /// The id of the segment that really takes appends.
    pub head: u64,
    /// The forwarder's open append streams.
    pub ups: BTreeMap<UpstreamId, ModelUpstream>,
    /// The updates that metad has committed and the router has not received.
    unpublished: VecDeque<Vec<MetaItem>>,
    /// The router's copy of the metadata, which lacks `unpublished`.
    chains: Chains,
    pub core: RangeForwarder,
    /// All appends that clients have sent. An append's payload is its index here.
    appended: Vec<Entry>,
    /// The acked offset or the error of each answered append, by client and `seq`.
    pub answers: BTreeMap<(u64, u64), Result<u64, WireError>>,
    /// The reported pauses in microseconds, each with the roll's new segment.
    pub pauses: Vec<(u64, u64)>,
    /// The producer id and the next sequence of clients 0 and 1.
    pub sessions: [(u64, i32); 2],
    /// The id for the next producer that restarts after a failure.
    next_producer: u64,
    /// How long the forwarder may take to answer an append.
    deadline_us: u64,
    /// Applies to the next batches of clients 0 and 1.
    pub sequencing: Sequencing,
}

impl World {
    /// Creates a range with open segment 1, and a forwarder with room for 12 batches that has
    /// opened its stream. Each append expires `deadline_us` after it is sent.
    pub fn new(deadline_us: u64) -> Self {
        World::with_room(deadline_us, 12)
    }

    pub fn with_room(deadline_us: u64, max_inflight_batches: usize) -> Self {
        let settings = ForwarderSettings {
            max_inflight_batches,
            ..ForwarderSettings::default()
        };
        let mut world = World {
            now: 0,
            segments: BTreeMap::new(),
            head: 1,
            ups: BTreeMap::new(),
            unpublished: VecDeque::new(),
            chains: chains([segment(1, None, open(0))]),
            core: RangeForwarder::new(RANGE, settings, 0),
            appended: Vec::new(),
            answers: BTreeMap::new(),
            pauses: Vec::new(),
            sessions: [(100, 0), (101, 0)],
            next_producer: 102,
            deadline_us,
            sequencing: Sequencing::Strict,
        };
        world.segment(1).begun = true;
        world.feed(Input::ChainChanged);
        world
    }

    fn segment(&mut self, id: u64) -> &mut ModelSegment {
        self.segments.entry(id).or_default()
    }

    /// Steps the forwarder, checks its invariants and carries out its effects.
    pub fn feed(&mut self, input: Input) {
        for effect in step(&mut self.core, self.now, input, &self.chains) {
            self.carry_out(effect);
        }
        self.core.assert_invariants();
    }

    fn carry_out(&mut self, effect: Effect) {
        match effect {
            Effect::OpenUpstream { up, segment, node } => {
                assert_eq!(u64::from(node.0), segment.0 * 10, "not the primary");
                assert!(!self.ups.contains_key(&up));
                let stream = self.ups.entry(up).or_default();
                stream.segment = segment.0;
                stream.from.push_back(FromSegd::AppendOpened);
                let seg = &self.segments[&segment.0];
                if let Some(next) = seg.next.filter(|_| !seg.fenced) {
                    self.send_moved(segment.0, next);
                }
            }
            Effect::Send {
                up,
                segment,
                seq,
                payload,
                stamp,
                resumes,
                trace: _,
            } => {
                let stream = self.ups.get_mut(&up).expect("sends follow the opening");
                assert_eq!(stream.segment, segment.0);
                let index = usize::from_be_bytes(payload[..].try_into().unwrap());
                let entry = &mut self.appended[index];
                if let Some((id, _, number)) = stamp {
                    entry.producer = Some((id.0, number));
                }
                stream.resumed.extend(resumes.then_some(seq));
                stream.to.push_back((seq, *entry));
            }
            Effect::AckClient {
                client,
                seq,
                base_offset,
                ..
            } => self.answer(client, seq, Ok(base_offset.0)),
            Effect::FailClient { client, seq, error } => {
                if client.0 < 2 {
                    // Like the SDK, the client starts a new producer after a failure.
                    self.sessions[client.0 as usize] = (self.next_producer, 0);
                    self.next_producer += 1;
                }
                self.answer(client, seq, Err(error));
            }
            Effect::Paused { next, took_us, .. } => self.pauses.push((next.0, took_us)),
            Effect::CloseUpstream { up, segment } => {
                let stream = self.ups.remove(&up).expect("closed once");
                assert_eq!(stream.segment, segment.0);
            }
        }
    }

    fn answer(&mut self, client: ClientStream, seq: u64, answer: Result<u64, WireError>) {
        let before = self.answers.insert((client.0, seq), answer);
        assert!(before.is_none(), "{client:?} {seq} was answered twice");
    }

    /// Makes `client` send its next batch, and returns the append's `seq`.
    pub fn append(&mut self, client: u64) -> u64 {
        let seq = self.appended.iter().filter(|e| e.client == client).count() as u64;
        let producer = self.sessions.get_mut(client as usize).map(|(id, next)| {
            *next += 1;
            (*id, *next - 1)
        });
        let payload = Bytes::copy_from_slice(&self.appended.len().to_be_bytes());
        self.appended.push(Entry {
            client,
            seq,
            producer,
        });
        self.feed(Input::Append(ClientAppend {
            client: ClientStream(client),
            seq,
            producer: producer.map(|(id, base_sequence)| ProducerSeq {
                id: ProducerId(id),
                epoch: 0,
                base_sequence,
            }),
            sequencing: match client {
                2 => Sequencing::Strict,
                3 => Sequencing::ByRouter { records: 1 },
                _ => self.sequencing,
            },
            payload,
            received: seamlog_wire::Tick(self.now),
            deadline: seamlog_wire::Tick(self.now + self.deadline_us),
            trace: None,
        }));
        seq
    }

    /// Returns the log up to the end of `segment`, each entry with whether it is committed.
    fn lineage(&self, segment: u64) -> Vec<(Entry, bool)> {
        let seg = &self.segments[&segment];
        let mut log = seg.prior.map_or_else(Vec::new, |prior| self.lineage(prior));
        log.truncate(seg.start as usize);
        let entries = seg.entries.iter().enumerate();
        log.extend(entries.map(|(at, entry)| (*entry, at < seg.committed)));
        log
    }

    /// Lets the primary process the next append on `up`, if there is one. After `Moved` it discards
    /// the append. Answers wait for `hear`.
    pub fn serve(&mut self, up: UpstreamId) {
        if let Some(stream) = self.ups.get_mut(&up)
            && let Some((seq, entry)) = stream.to.pop_front()
            && !stream.stopped
        {
            self.take(up, seq, entry);
        }
    }

    /// Lets the primary refuse the next append on `up` with `code`, if that is one of client 3.
    pub fn refuse(&mut self, up: UpstreamId, code: ErrorCode) {
        if let Some(stream) = self.ups.get_mut(&up).filter(|it| !it.stopped)
            && let Some(&(seq, Entry { client: 3, .. })) = stream.to.front()
        {
            stream.to.pop_front();
            let error = WireError::retry(code, "");
            stream.from.push_back(FromSegd::AppendError { seq, error });
        }
    }

    /// Tells the router that both followers of the first segment are in `state`.
    pub fn set_followers(&mut self, state: NodeState) {
        self.chains.away = [11, 12].map(seamlog_wire::NodeId).into();
        apply(&mut self.chains, [11, 12].map(|id| node(id, state)));
        self.feed(Input::ChainChanged);
    }

    fn take(&mut self, up: UpstreamId, seq: u64, entry: Entry) {
        let segment = self.ups[&up].segment;
        let seg = &self.segments[&segment];
        if seg.fenced || seg.dead || seg.next.is_some() {
            return;
        }
        if !seg.begun {
            return self.segment(segment).held.push((up, seq, entry));
        }
        let log = self.lineage(segment);
        let known = log.iter().any(|(old, _)| *old == entry) && entry.producer.is_some();
        let stream = self.ups.get_mut(&up).unwrap();
        if !known && let Some((id, number)) = entry.producer {
            let last = log
                .iter()
                .filter_map(|(old, _)| old.producer)
                .filter(|(old, _)| *old == id)
                .map(|(_, n)| n)
                .max();
            let expected = last.map_or(0, |last| last + 1);
            let may_skip = last.is_none() || (entry.client == 3 && number > expected);
            if number != expected && !(may_skip && stream.resumed.contains(&seq)) {
                let error = WireError::out_of_sequence(expected);
                stream.from.push_back(FromSegd::AppendError { seq, error });
                return;
            }
        }
        stream.owed.push((seq, entry));
        stream.accepted_through = Some(seq);
        if !known {
            self.segments.get_mut(&segment).unwrap().entries.push(entry);
        }
        self.send_acks();
    }

    fn send_acks(&mut self) {
        let ids: Vec<UpstreamId> = self.ups.keys().copied().collect();
        for up in ids {
            let segment = self.ups[&up].segment;
            if self.segments[&segment].fenced
                || self.segments[&segment].dead
                || self.ups[&up].owed.is_empty()
            {
                continue;
            }
            let log = self.lineage(segment);
            let stream = self.ups.get_mut(&up).unwrap();
            stream.owed.retain(|(seq, entry)| {
                let at = log
                    .iter()
                    .position(|(old, committed)| old == entry && *committed);
                if let Some(at) = at {
                    stream.from.push_back(FromSegd::AppendAck {
                        seq: *seq,
                        base_offset: Offset(at as u64),
                    });
                }
                at.is_none()
            });
        }
    }

    /// Returns the oldest segment of the chain that is not decided.
    fn first_undecided(&self) -> u64 {
        let prior = |id: &u64| self.segments[id].prior;
        let chain = std::iter::successors(Some(self.head), prior);
        let undecided = chain.take_while(|id| !self.segments[id].decided);
        undecided.last().unwrap_or(self.head)
    }

    /// Commits up to `more` records of the oldest undecided segment, and queues their acks. The
    /// segment becomes decided if it has switched and all its records are committed.
    pub fn commit(&mut self, more: usize) {
        let seg = self.segment(self.first_undecided());
        seg.committed = (seg.committed + more).min(seg.entries.len());
        if seg.next.is_some() && seg.committed == seg.entries.len() {
            seg.decided = true;
        }
        self.send_acks();
    }

    /// Prepares a candidate for the head and returns its id. `publish` tells the router.
    pub fn prepare(&mut self) -> u64 {
        let id = self.segments.len() as u64 + 1;
        let prior = Some(self.head);
        self.segment(id).prior = prior;
        self.unpublished
            .push_back(vec![segment(id, prior, ready())]);
        id
    }

    fn candidate(&self) -> Option<u64> {
        let fits = |seg: &ModelSegment| seg.prior == Some(self.head) && !seg.begun && !seg.dead;
        Some(*self.segments.iter().rfind(|(_, seg)| fits(seg))?.0)
    }

    /// Makes the primary switch to the newest candidate and queue `Moved` on its streams. Does
    /// nothing without a candidate, or while the head's predecessor is undecided.
    pub fn switch(&mut self) {
        let head = &self.segments[&self.head];
        let gate_open = head.prior.is_none_or(|prior| self.segments[&prior].decided);
        let Some(next) = self.candidate().filter(|_| gate_open) else {
            return;
        };
        let old = self.head;
        self.segments.get_mut(&old).unwrap().next = Some(next);
        self.send_moved(old, next);
        self.begin(next, old);
        self.commit(0);
    }

    fn begin(&mut self, next: u64, prior: u64) {
        let start = self.segments[&prior].start + self.segments[&prior].entries.len() as u64;
        let seg = self.segments.get_mut(&next).unwrap();
        seg.start = start;
        seg.begun = true;
        self.head = next;
        for (up, seq, entry) in std::mem::take(&mut seg.held) {
            if self.ups.get(&up).is_some_and(|stream| !stream.stopped) {
                self.take(up, seq, entry);
            }
        }
    }

    fn send_moved(&mut self, segment: u64, next: u64) {
        let seg = &self.segments[&segment];
        for stream in self.ups.values_mut().filter(|up| up.segment == segment) {
            if !std::mem::replace(&mut stream.stopped, true) {
                stream.from.push_back(FromSegd::Moved {
                    next: SegmentId(next),
                    start: Offset(seg.start + seg.entries.len() as u64),
                    accepted_through: stream.accepted_through.filter(|_| !seg.dead),
                    primary: (!seg.dead).then_some(seamlog_wire::NodeId(next as u32 * 10)),
                });
            }
        }
    }

    /// Has metad record the oldest decided roll that it has not recorded.
    fn record(&mut self) {
        let due = |seg: &ModelSegment| seg.decided && !seg.recorded && !seg.dead;
        let Some((&id, seg)) = self.segments.iter_mut().find(|(_, seg)| due(seg)) else {
            return;
        };
        seg.recorded = true;
        let next = seg.next.unwrap();
        let end = seg.start + seg.entries.len() as u64;
        let mut sealed_view = view(id, seg.prior, sealed(seg.start, end, next));
        if seg.recovered {
            sealed_view = recovered(sealed_view, next);
        }
        let mut items = vec![sealed_view, view(next, Some(id), open(end))];
        for (other, seg) in &mut self.segments {
            if seg.prior == Some(id) && *other != next {
                seg.dead = true;
                items.push(view(*other, Some(id), SegmentState::Reclaiming));
            }
        }
        self.unpublished
            .push_back(items.into_iter().map(MetaItem::from).collect());
    }

    /// Fences and recovers the oldest undecided segment, and has metad record one roll. With
    /// `adopt` the recovery keeps the old primary's switch, if there was one. Otherwise `pick`
    /// selects how many uncommitted records survive, and a new successor begins.
    ///
    /// An even `tell` breaks the streams to the segment. Those to an overruled successor break, get
    /// `Moved` or stay silent for `tell % 3` of 0, 1 or 2.
    pub fn recover(&mut self, pick: usize, adopt: bool, tell: u8) {
        let at = self.first_undecided();
        if self.segments[&at].decided || self.segments[&at].fenced {
            return;
        }
        let sealed_to = self.segments[&at].next;
        self.segments.get_mut(&at).unwrap().fenced = true;
        self.segments.get_mut(&at).unwrap().recovered = true;
        if let Some(next) = sealed_to.filter(|_| adopt) {
            // The recovery found the seal entry, so it keeps all records.
            let seg = self.segments.get_mut(&at).unwrap();
            seg.committed = seg.entries.len();
            seg.decided = true;
            assert!(self.segments[&next].begun);
        } else {
            let seg = self.segments.get_mut(&at).unwrap();
            let keep = seg.committed + pick % (seg.entries.len() - seg.committed + 1);
            seg.entries.truncate(keep);
            seg.committed = keep;
            seg.decided = true;
            self.head = at;
            let next = self.prepare();
            self.segments.get_mut(&at).unwrap().next = Some(next);
            if let Some(overruled) = sealed_to {
                self.overrule(overruled, next, tell);
            }
            self.begin(next, at);
        }
        if tell.is_multiple_of(2) {
            self.break_all(at);
        }
        self.record();
        self.send_acks();
    }

    fn overrule(&mut self, segment: u64, next: u64, tell: u8) {
        let further = self.segments[&segment].next;
        assert!(further.is_none(), "no switch behind a closed gate");
        self.segments.get_mut(&segment).unwrap().dead = true;
        match tell % 3 {
            0 => self.break_all(segment),
            1 => self.send_moved(segment, next),
            _ => {}
        }
    }

    fn break_all(&mut self, segment: u64) {
        let ups = self.ups.iter().filter(|(_, up)| up.segment == segment);
        for id in ups.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.break_one(id);
        }
    }

    /// Breaks `up`, if it is open, and tells the forwarder. All that is on its way in either
    /// direction is lost.
    pub fn break_one(&mut self, up: UpstreamId) {
        if self.ups.remove(&up).is_some() {
            self.feed(Input::UpstreamBroken { up });
        }
    }

    /// Delivers the next answer on `up` to the router, and returns it. `None` if no answer waits or
    /// the stream is closed.
    pub fn hear(&mut self, up: UpstreamId) -> Option<FromSegd> {
        let msg = self.ups.get_mut(&up)?.from.pop_front()?;
        let heard = msg.clone();
        self.feed(Input::FromSegd { up, msg });
        Some(heard)
    }

    /// Delivers metad's oldest pending update to the router.
    pub fn publish(&mut self) {
        if let Some(items) = self.unpublished.pop_front() {
            apply(&mut self.chains, items);
            self.feed(Input::ChainChanged);
        }
    }

    pub fn tick(&mut self, micros: u64) {
        self.now += micros;
        self.feed(Input::Tick);
        let due = self.core.next_deadline();
        assert!(due.is_none_or(|at| at.0 > self.now), "the timer spins");
    }

    /// Makes one random move: `op` selects it, and `a` and `b` are its parameters.
    pub fn step(&mut self, op: u8, a: u8, b: u8) {
        let up = self.ups.keys().cycle().nth(a.into());
        let up = up.copied().unwrap_or(UpstreamId(u64::MAX));
        match op % 34 {
            0..=8 => drop(self.append(u64::from(a % 5).min(3))),
            9..=14 => (0..=b % 3).for_each(|_| self.serve(up)),
            15..=19 => (0..=b % 3).for_each(|_| drop(self.hear(up))),
            20..=21 => self.commit(usize::from(a % 4)),
            22 => drop(self.prepare()),
            23..=24 => self.switch(),
            25..=26 => self.publish(),
            27 => self.record(),
            28 => self.break_one(up),
            29 if a.is_multiple_of(2) => self.recover(usize::from(b), a.is_multiple_of(4), b / 8),
            29 => self.tick(1_000_000),
            30 => self.refuse(up, ErrorCode::Overloaded),
            31 => self.refuse(up, ErrorCode::DiskFull),
            _ => self.tick(u64::from(a) * 1_000),
        }
    }

    /// Runs without faults until every append is answered, then checks the answers against the log.
    /// Panics if that takes 200 rounds.
    pub fn finish(&mut self) {
        for _ in 0..200 {
            if self.core.inflight_batches() == 0 {
                return self.check();
            }
            while !self.unpublished.is_empty() {
                self.publish();
            }
            self.record();
            let ids: Vec<UpstreamId> = self.ups.keys().copied().collect();
            for up in ids {
                for _ in 0..8 {
                    self.serve(up);
                    self.commit(100);
                    self.hear(up);
                }
            }
            let next = self.core.next_deadline().map_or(1_000, |at| {
                at.0.saturating_sub(self.now).clamp(1_000, 500_000)
            });
            self.tick(next);
        }
        panic!("appends stay unanswered: {:#?}\n{:#?}", self.core, self.ups);
    }

    /// Checks that no append but those of client 2 failed, unless the router or a disk was full.
    pub fn check_idempotent_appends_succeed(&self) {
        for ((client, seq), answer) in self.answers.iter().filter(|it| it.0.0 != 2) {
            if let Err(error) = answer {
                let is_routers = error.code == ErrorCode::Overloaded && !error.detail.is_empty();
                let is_full = is_routers || error.code == ErrorCode::DiskFull;
                let is_definite = error.certainty == Certainty::Definite;
                assert!(is_full && is_definite, "{client} {seq}: {error}");
            }
        }
    }

    /// Checks that the log has each client's batches once and in order, that each ack names the
    /// real offset, and that no definite failure is in the log.
    fn check(&self) {
        let (log, _): (Vec<Entry>, Vec<bool>) = self.lineage(self.head).into_iter().unzip();
        for client in 0..4 {
            let own = log.iter().filter(|entry| entry.client == client);
            assert!(own.is_sorted_by(|a, b| a.seq < b.seq), "{client}: {log:?}");
        }
        for entry in &self.appended {
            let at = log.iter().position(|logged| logged == entry);
            match &self.answers[&(entry.client, entry.seq)] {
                Ok(offset) => assert_eq!(at, Some(*offset as usize), "{entry:?} in {log:?}"),
                Err(error) => assert!(at.is_none() || error.certainty != Certainty::Definite),
            }
        }
        let counters = self.core.counters();
        assert_eq!(counters.appends, self.appended.len() as u64);
        assert_eq!(counters.acks + counters.failed, counters.appends);
    }
}
