//! Steps of the successors' primaries. A successor gets its start from `Begin`, from a vote (a
//! replica's word that it holds the previous segment's seal entry) or from metad. It may write at
//! once, but commits only when its gate opens, once that segment is decided.

use super::Step;
use super::producers::ANONYMOUS;
use crate::ghost::Breach;
use crate::layout::{NEW, OLD, SPARE, START, boundary, slot};
use crate::message::{Msg, Records};
use seamlog_wire::meta::BeginRight;
use seamlog_wire::msg::Decision;
use seamlog_wire::{Epoch, Offset, SegmentId};
use segd_core::primary::{Phase, Primary};
use segd_core::replica::{Accept, WriteRequest};
use segd_core::traps::Trap;

impl Step<'_> {
    /// Returns the primary of a successor that has been prepared.
    fn successor(&self, segment: SegmentId) -> &Primary {
        self.state.successor(segment).expect("it is prepared")
    }

    fn edit_successor<T>(&mut self, id: SegmentId, change: impl FnOnce(&mut Primary) -> T) -> T {
        let successor = self.state.successors[slot(id)].as_mut();
        successor.expect("it is prepared").edit(change)
    }

    /// Delivers `msg` to the primary of `segment`, if that segment has been prepared.
    pub(super) fn tell_successor(&mut self, segment: SegmentId, msg: Msg) {
        if self.state.successor(segment).is_none() {
            return;
        }
        match msg {
            Msg::Begin(_, by, end, below) => self.begin(segment, by, end, below),
            Msg::SealHeld(_, node, seal) => {
                self.edit_successor(segment, |machine| machine.vote(node, seal));
                self.begin_as_known(segment, seal.end);
            }
            Msg::Recorded(_, decision) => {
                self.edit_successor(segment, |machine| machine.prior_decided(decision));
                if decision.next == segment {
                    self.begin_as_known(segment, decision.end);
                }
            }
            Msg::Reclaimed { .. } => self.edit_successor(segment, Primary::end),
            other => unreachable!("a successor received {other:?}"),
        }
        self.observe_successor(segment);
    }

    fn begin(&mut self, segment: SegmentId, by: BeginRight, end: Offset, below: Records) {
        if self.state.start_of(segment).is_some() {
            return;
        }
        let spec = self.layout.spec(segment);
        let begun = self.edit_successor(segment, |machine| machine.begin(spec.prior, by, end));
        if begun.is_ok() && by != spec.begin_right {
            self.breaks(Breach::WrongBegin);
        }
        if begun == Ok(true) {
            self.state.logs.edit(|logs| logs[slot(segment)] = below);
            // An append was waiting. The middle segment of a chain writes in a separate step,
            // because it may also end empty.
            if self.config.eager && !(self.layout.chain && segment == NEW) {
                self.successor_appends(segment, ANONYMOUS);
            }
        }
    }

    /// Begins a successor at the start that a vote or metad names, in case `Begin` was lost.
    fn begin_as_known(&mut self, segment: SegmentId, start: Offset) {
        if self.trap != Trap::BeginSentOnce {
            let below = self.log_below(self.layout.prior(segment), start);
            self.begin(segment, self.layout.spec(segment).begin_right, start, below);
        }
    }

    /// Appends `record` to a successor, and records any acks. An ack quorum stores it in the same
    /// step, except in the new segment of a chain with `slow_successor`.
    pub(super) fn successor_appends(&mut self, segment: SegmentId, record: u8) {
        let spec = self.layout.spec(segment);
        self.state
            .logs
            .edit(|logs| logs[slot(segment)].push(record));
        let end = self.edit_successor(segment, |it| it.assign(1).plus(1));
        if segment == NEW && self.layout.chain {
            self.store_on_quorum();
        } else {
            for node in &spec.replicas[..usize::from(spec.ack_quorum)] {
                self.edit_successor(segment, |machine| machine.stored(*node, end, false));
            }
        }
        self.observe_successor(segment);
    }

    /// The new segment switches to the third segment of the chain and sends it `Begin`.
    pub(super) fn successor_switches(&mut self) {
        if !self.successor(NEW).gate().is_open() {
            self.breaks(Breach::GatedSwitch);
        }
        let seal = self.edit_successor(NEW, |machine| machine.switch(SPARE, 0));
        self.store_on_quorum();
        let below = self.log_below(NEW, seal.end);
        self.send(Msg::Begin(SPARE, BeginRight::Primary, seal.end, below));
        self.observe_successor(NEW);
    }

    /// An ack quorum of the new segment's replicas stores its writes, unless they are slow.
    fn store_on_quorum(&mut self) {
        if !self.config.slow_successor {
            let quorum = usize::from(self.layout.spec(NEW).ack_quorum);
            (0..quorum).for_each(|nth| self.store_on_replica(nth));
        }
    }

    /// The new segment's replica at index `nth` stores all records so far and any seal entry. It
    /// then acks, and votes if it stored the entry. Does nothing if nothing is new. Only for
    /// chains.
    pub(super) fn store_on_replica(&mut self, nth: usize) {
        let node = self.layout.spec(NEW).replicas[nth];
        let successor = self.successor(NEW);
        let start = successor.start().expect("only a begun segment writes");
        let seal = match successor.phase() {
            Phase::Switched(seal) | Phase::Decided(seal) => Some(seal),
            Phase::Opening | Phase::Ready | Phase::Open | Phase::Closed => None,
        };
        let request = WriteRequest {
            epoch: Epoch::PRIMARY,
            start,
            base: start,
            next: successor.assigned(),
            seal,
        };
        let replicas = self.state.new_replicas.as_mut().expect("this is a chain");
        let answers = replicas.edit(|replicas| {
            let replica = &mut replicas[nth];
            let Accept::Write { to, seal, .. } = replica.accept(request) else {
                return None;
            };
            let stored = replica.persisted(Epoch::PRIMARY, to, seal.is_some());
            Some((stored, seal.and_then(|_| replica.vote())))
        });
        let Some((stored, vote)) = answers else {
            return;
        };
        if let Some(stored) = stored {
            self.edit_successor(NEW, |it| it.stored(node, stored.durable_end, stored.sealed));
        }
        if let Some(seal) = vote {
            self.ghost(|ghost| ghost.votes.insert((NEW, node, seal)));
            self.send(Msg::SealHeld(NEW, node, seal));
        }
    }

    /// Records a successor's start, open gate and acks for the property checks, and a violation if
    /// it commits too early. If the successor is itself decided, also reports that to metad. Does
    /// nothing before it has begun.
    pub(super) fn observe_successor(&mut self, segment: SegmentId) {
        let prior = self.layout.prior(segment);
        let successor = self.successor(segment);
        let Some(start) = successor.start() else {
            return;
        };
        let stopped = successor.phase() == Phase::Closed;
        let open = successor.gate().is_open() && !stopped;
        let committed = successor.committed().filter(|_| !stopped).unwrap_or(start);
        let decision = successor.decision();
        if !self.state.ghost.starts.contains(&(segment, start)) {
            self.ghost(|ghost| ghost.starts.insert((segment, start)));
        }
        if open {
            self.note_decided(prior, boundary(start, segment));
        }
        for offset in (start.0..committed.0).map(Offset) {
            let log = &self.state.logs[slot(segment)];
            let ack = (segment, offset, log.names()[START.until(offset) as usize]);
            if !self.state.ghost.acked.contains(&ack) {
                self.ghost(|ghost| ghost.acked.insert(ack));
                if !self.is_decided(prior, boundary(start, segment)) {
                    self.breaks(Breach::EarlyCommit);
                }
            }
        }
        if let Some(decision) = decision {
            self.note_decided(segment, decision);
            self.send(Msg::Sealed(segment, decision));
        }
    }

    /// Returns whether metad or an ack quorum of valid votes backs `decision` as the end of
    /// `segment`. For the new segment, the old one must also be decided in its favor.
    pub(super) fn is_decided(&self, segment: SegmentId, decision: Decision) -> bool {
        let needed = usize::from(self.layout.spec(segment).ack_quorum);
        let voted = self.state.ghost.voters(segment, decision) >= needed;
        let here = self.state.facts.decision(segment) == Some(decision) || voted;
        let follows_old = |start| self.is_decided(OLD, boundary(start, NEW));
        here && (segment != NEW || self.state.start_of(NEW).is_some_and(follows_old))
    }
}
