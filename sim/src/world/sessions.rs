//! The heartbeat sessions between nodes and metad's leader. A session is a pipe, and both sides
//! react when it ends.

use super::World;
use super::event::{Ask, Proc, What};
use super::net::PipeId;
use super::segd::Call;
use metad_core::{Input, SessionId};

impl World {
    /// Removes a watch or a session of member `n`, and tells its planner if a session broke.
    pub(super) fn metad_pipe_gone(&mut self, n: u8, pipe: PipeId) {
        self.member(n).watchers.remove(&pipe);
        if self.member(n).sessions.remove(&pipe) {
            let session = SessionId(pipe.0);
            self.metad_input(n, Input::SessionBroken { session });
        }
    }

    /// Closes all sessions of member `n`.
    pub(super) fn end_sessions(&mut self, n: u8) {
        for pipe in std::mem::take(&mut self.member(n).sessions) {
            self.close(pipe, Proc::Metad(n));
        }
    }

    /// If `pipe` was the session of node `n`, schedules a heartbeat now, which opens a new session.
    pub(super) fn own_session_gone(&mut self, n: u8, pipe: PipeId) {
        let session = &mut self.segd(n).session;
        if session.take_if(|(own, _)| *own == pipe).is_some() {
            self.beat_at(n, self.now + 1);
        }
    }

    /// Moves the next heartbeat of node `n` to the time `at`.
    pub(super) fn beat_at(&mut self, n: u8, at: u64) {
        self.segd(n).beat_due = at;
        self.at(at, Proc::Segd(n), What::Beat);
    }

    /// Sends a heartbeat of node `n`, or its registration if it has none, and schedules the next.
    pub(super) fn beat(&mut self, n: u8) {
        if self.now < self.segd(n).beat_due {
            return; // The heartbeat was rescheduled.
        }
        let clock = self.clock(Proc::Segd(n));
        let incarnation = self.incarnation(n);
        let segd = self.segd(n);
        let node = super::links::node_id(n);
        let load = segd
            .node
            .as_ref()
            .map(|node| node.load(clock))
            .unwrap_or_default();
        if segd.registered {
            let (write_bytes_per_s, open_segments) = (load.write_bytes_per_s, load.open_segments);
            let disk_failed = segd.disk_failed || segd.journal_failed;
            let session = self.session(n);
            let ask = Ask::Heartbeat {
                session,
                node,
                incarnation,
                write_bytes_per_s,
                open_segments,
                disk_failed,
            };
            self.segd_call(n, Call::Heartbeat, ask);
        } else {
            self.segd_call(n, Call::Register, Ask::Register { node, incarnation });
        }
        let period_us = self.plan.timing.node_heartbeat_ms * 1000;
        self.beat_at(n, self.now + period_us);
    }

    /// Returns the session with the presumed leader. Replaces a session with any other member.
    fn session(&mut self, n: u8) -> PipeId {
        let me = Proc::Segd(n);
        let member = self.segd(n).member;
        match self.segd(n).session {
            Some((pipe, with)) if with == member => return pipe,
            Some((pipe, _)) => self.close(pipe, me),
            None => {}
        }
        let pipe = self.open_pipe(me, Proc::Metad(member));
        self.segd(n).session = Some((pipe, member));
        pipe
    }
}
