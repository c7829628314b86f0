//! Steps of the old primary: it writes, switches, begins its successor and receives messages.

use super::Step;
use super::producers::{record_name, sent_by};
use crate::ghost::Breach;
use crate::layout::{OLD, PRIMARY_NODE, SPARE, START};
use crate::message::{Msg, Records};
use crate::shared::Shared;
use crate::state::OldPrimary;
use seamlog_wire::meta::BeginRight;
use seamlog_wire::msg::Decision;
use seamlog_wire::{Epoch, Offset};
use segd_core::primary::Phase;
use segd_core::traps::Trap;

impl Step<'_> {
    fn writer(&mut self) -> &mut Shared<OldPrimary> {
        self.state.writer.as_mut().expect("the old primary runs")
    }

    /// Appends the next record of `producer` and sends it to the replicas; the primary's own gets
    /// it at once. Remembers it for retries if the configuration has any.
    pub(super) fn writer_writes(&mut self, producer: u8) {
        let (base, record) = self.writer().edit(|writer| {
            let base = writer.machine.assign(1);
            let record = record_name(writer.restarts, producer, sent_by(producer, &writer.log));
            writer.log.push(record);
            (base, record)
        });
        if self.config.producers > 0 {
            self.state.sent.push(record);
        }
        let write = Msg::Replicate(Epoch::PRIMARY, base, Records::from_iter([record]), None);
        self.send(write);
        self.tell_site(PRIMARY_NODE, write);
        self.observe_writer();
    }

    /// Chooses the best candidate as successor and sends the seal entry to the replicas. Panics
    /// without a usable candidate. `Begin` is a separate step.
    pub(super) fn writer_switches(&mut self) {
        let writer = self.writer();
        let next = writer.handoff.best(true).expect("a candidate is ready");
        let gate_open = writer.machine.gate().is_open();
        let seal = writer.edit(|writer| {
            writer.handoff.choose(next);
            writer.machine.switch(next, 0)
        });
        let last = writer.log.names().last().copied();
        if !gate_open {
            self.breaks(Breach::GatedSwitch);
        }
        let write = |base, records| Msg::Replicate(Epoch::PRIMARY, base, records, Some(seal));
        self.send(write(seal.end, Records::default()));
        if let Some(last) = last.filter(|_| self.config.all_frames) {
            self.send(write(Offset(seal.end.0 - 1), Records::from_iter([last])));
        }
        self.tell_site(PRIMARY_NODE, write(seal.end, Records::default()));
        self.observe_writer();
    }

    /// Sends `Begin`, with the end and the records below it, to the chosen successor. Does nothing
    /// unless the phase is `Switched` or `Decided`.
    pub(super) fn writer_begins(&mut self) {
        let writer = self.writer();
        let (Phase::Switched(seal) | Phase::Decided(seal)) = writer.machine.phase() else {
            return;
        };
        writer.edit(|writer| writer.begin_sent = true);
        let below = writer.log.slice(0, START.until(seal.end));
        self.send(Msg::Begin(seal.next, BeginRight::Primary, seal.end, below));
    }

    /// Delivers `msg` to the old primary, unless it has crashed or stopped.
    pub(super) fn tell_writer(&mut self, msg: Msg) {
        let Some(writer) = &mut self.state.writer else {
            return;
        };
        if writer.machine.phase() == Phase::Closed {
            return;
        }
        match msg {
            Msg::Stored {
                node, end, sealed, ..
            } => {
                writer.edit(|writer| writer.machine.stored(node, end, sealed));
                self.observe_writer();
            }
            Msg::Recorded(OLD, decision) => self.writer_settles(decision),
            Msg::SpareReady => writer.edit(|writer| writer.learn_candidate(self.layout, SPARE)),
            Msg::ReleaseAsked { .. } if self.trap == Trap::NoRelease => {}
            Msg::ReleaseAsked { segment } => {
                if writer.edit(|writer| writer.handoff.release(segment)) {
                    self.send(Msg::Released { segment });
                }
            }
            Msg::Reclaimed { segment } => writer.edit(|writer| writer.handoff.remove(segment)),
            other => unreachable!("a primary received {other:?}"),
        }
    }

    /// Handles metad's decision. If it is the primary's own choice, the primary keeps waiting for
    /// its quorum. Otherwise the primary stops and acks the records that the recovery made safe.
    fn writer_settles(&mut self, decision: Decision) {
        let writer = self.writer();
        if let Phase::Switched(seal) | Phase::Decided(seal) = writer.machine.phase()
            && seal.decision() == decision
        {
            return;
        }
        let through = writer.edit(|writer| writer.machine.settle(decision));
        self.ack_below(through);
    }

    fn ack_below(&mut self, end: Offset) {
        let log = self.writer().log;
        let quorum = usize::from(self.layout.copies.ack_quorum);
        for (offset, record) in (START.0..end.0).zip(log.names()) {
            self.ack(Offset(offset), *record, quorum);
        }
    }

    /// Acks the committed records, and announces the decision if the segment is decided.
    fn observe_writer(&mut self) {
        let writer = self.writer();
        if writer.machine.phase() == Phase::Closed {
            return;
        }
        let decision = writer.machine.decision();
        let committed = writer.machine.committed().unwrap_or(START);
        self.ack_below(committed);
        let Some(decision) = decision else { return };
        if !self.state.ghost.shown.contains(&(OLD, decision)) {
            self.ghost(|ghost| ghost.shown.insert((OLD, decision)));
        }
        self.note_decided(OLD, decision);
        self.send(Msg::Sealed(OLD, decision));
        if self.config.send_decisions {
            self.send(Msg::Decided { decision });
            self.tell_site(PRIMARY_NODE, Msg::Decided { decision });
        }
    }
}
