//! The failure detector. The leader declares a node dead in two cases:
//!
//! - The node's session broke, and the node opened no new one within the grace period. A killed
//!   process loses its connections immediately.
//! - The node sent no heartbeat for `node_suspect_ms`. Its process or machine has stopped.
//!
//! Only this leader's own observations count. After an election or a pause of the leader, every
//! node gets a full timeout. A leader that receives no heartbeats at all assumes that it is
//! isolated itself, and declares no node dead.

use super::Nodes;
use super::capacity::LoadHistory;
use super::stutter::StutterScore;
use crate::Command;
use crate::planner::{Answer, Context, Heartbeat, Outbox, ReplyId, SessionId};
use seamlog_wire::meta::NodeState;
use seamlog_wire::{Incarnation, NodeId, Tick};

/// The newest session of a node.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Session {
    id: SessionId,
    /// The round-trip time that the node last reported.
    round_trip_us: u64,
    /// The leader was paused after the session opened, so a break may be the leader's own fault.
    predates_pause: bool,
    /// Set when the session breaks. The node counts as dead from this time, unless it reconnects.
    pub grace_ends_at: Option<Tick>,
}

/// What this leader has observed of one node since the node last registered.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::planner) struct NodeLiveness {
    /// Time of the last heartbeat or registration, or the time at which the leader restarted the
    /// timeout.
    pub last_seen: Tick,
    /// The value of `last_seen` just before the latest registration, if this leader knew the node.
    pub last_seen_before_restart: Option<Tick>,
    /// The latest heartbeat. `None` until the first one arrives.
    pub heartbeat: Option<Heartbeat>,
    /// `None` before the first heartbeat, and after a broken session was forgotten because the
    /// leader had been paused.
    pub(super) session: Option<Session>,
    /// This leader has declared the node dead. The log may not have recorded that yet. An accepted
    /// heartbeat clears the flag.
    pub declared_dead: bool,
    /// The number of periodic checks since the latest heartbeat. Unlike a time, it does not grow
    /// while this leader is held up itself.
    pub missed_checks: u64,
    /// The node registered with an earlier leader, and has not called this one yet.
    pub(super) is_awaited: bool,
    pub(super) stutter: StutterScore,
    pub(super) load: LoadHistory,
    /// Until this time, a router's report that it cannot reach the node counts.
    pub unreachable_until: Tick,
    /// The first and the latest of the newest series of such reports.
    pub(super) unreachable_reports: Option<(Tick, Tick)>,
    /// The incarnation (run number) of another process that tries to register with this node's id,
    /// and the time of its first try.
    pub rival: Option<(Incarnation, Tick)>,
}

impl NodeLiveness {
    pub(super) fn new(last_seen: Tick) -> Self {
        NodeLiveness {
            last_seen,
            ..NodeLiveness::default()
        }
    }

    /// Returns whether the latest heartbeat reported a failed disk. False before the first one.
    pub fn disk_failed(&self) -> bool {
        self.heartbeat.is_some_and(|beat| beat.disk_failed)
    }

    /// Returns whether the latest heartbeat said that the process is about to stop.
    pub fn is_stopping(&self) -> bool {
        self.heartbeat.is_some_and(|beat| beat.stopping)
    }

    /// Returns the node's newest session, unless it is broken.
    pub fn open_session(&self) -> Option<SessionId> {
        Some(self.session.filter(|_| !self.session_is_broken())?.id)
    }

    /// Returns whether the node's session broke and the node has not opened a new one.
    pub fn session_is_broken(&self) -> bool {
        self.session.is_some_and(|s| s.grace_ends_at.is_some())
    }
}

impl Nodes {
    /// Resets the observations of a node that has registered, and starts a full timeout. Keeps only
    /// the old `last_seen`, as `last_seen_before_restart`.
    pub fn note_registered(&mut self, now: Tick, id: NodeId) {
        let mut health = NodeLiveness::new(now);
        health.last_seen_before_restart = self.observed.get(&id).map(|old| old.last_seen);
        self.observed.insert(id, health);
        self.refusals.remove(&id);
    }

    /// Restarts all timeouts, forgets broken sessions, and stops counting a later break of the
    /// remaining sessions as a failure.
    pub fn resume_after_pause(&mut self, now: Tick) {
        self.restart_timeouts(now);
        self.observing_since = now;
        for NodeLiveness { session, .. } in self.observed.values_mut() {
            session.take_if(|s| s.grace_ends_at.is_some());
            session.iter_mut().for_each(|s| s.predates_pause = true);
        }
    }

    fn restart_timeouts(&mut self, now: Tick) {
        for node in self.observed.values_mut() {
            node.last_seen = now;
            node.missed_checks = 0;
            // The new `last_seen` must not count as proof that the node outlived a rival's try.
            node.rival = None;
        }
    }

    /// Returns the observations of a node. A node that this member does not observe counts as seen
    /// just now, without a heartbeat or session.
    pub fn health(&self, cx: Context<'_>, id: NodeId) -> NodeLiveness {
        let observed = self.observed.get(&id).copied();
        observed.unwrap_or(NodeLiveness::new(cx.now))
    }

    /// Answers a heartbeat, and records it if the node is alive and registered in that incarnation.
    /// Marks all ranges for reconciling if the node was unreachable or begins to stop, or its disk
    /// has just failed or has another level of free space.
    pub fn on_heartbeat(
        &mut self,
        cx: Context<'_>,
        out: &mut Outbox,
        beat: Heartbeat,
        reply: ReplyId,
    ) {
        let known = cx.meta.check_alive(beat.node, beat.incarnation).is_ok()
            && self.journals.note(cx.meta, &beat);
        out.reply(reply, Answer::Heartbeat { known });
        if !known {
            return;
        }
        let has_changed = if beat.disk_failed {
            !self.health(cx, beat.node).disk_failed()
        } else {
            !self.is_reachable(cx, beat.node)
        };
        let begins_to_stop = beat.stopping && !self.health(cx, beat.node).is_stopping();
        if has_changed || begins_to_stop || beat.space.disk.level != self.space_level(cx, beat.node)
        {
            out.schedule.mark_all();
        }
        let health = self.observed.entry(beat.node).or_default();
        if health.heartbeat.is_some() {
            let gap_us = cx
                .now
                .since(health.last_seen)
                .saturating_sub(beat.round_trip_us);
            // A disk wait beyond the limit is a hang, which must stop counting once it has ended.
            let limit_ms = cx.timing.node_disk_wait_ms;
            let disk_stalls = beat.disk_wait_ms > limit_ms / 5 && beat.disk_wait_ms <= limit_ms;
            health
                .stutter
                .note_gap(gap_us, cx.timing.node_heartbeat_ms, disk_stalls);
        }
        health.is_awaited = false;
        health.last_seen = cx.now;
        health.heartbeat = Some(beat);
        health.declared_dead = false;
        health.missed_checks = 0;
        // Only a newer session replaces a broken one. A late heartbeat does not repair it.
        health.session.take_if(|session| session.id < beat.session);
        let session = health.session.get_or_insert(Session {
            id: beat.session,
            ..Session::default()
        });
        if session.id == beat.session {
            session.round_trip_us = beat.round_trip_us;
        }
        if beat.disk_wait_ms > cx.timing.node_disk_wait_ms {
            self.update_suspects(cx, out);
        }
    }

    /// Starts the grace period of the session's node, unless the session was replaced or is broken
    /// already. A session that predates a pause is only forgotten.
    pub fn on_session_broken(&mut self, cx: Context<'_>, id: SessionId) {
        for NodeLiveness { session, .. } in self.observed.values_mut() {
            session.take_if(|s| s.id == id && s.predates_pause);
            if let Some(session) = session
                && session.id == id
                && session.grace_ends_at.is_none()
            {
                let end = cx
                    .now
                    .after_us(cx.timing.session_grace_us(session.round_trip_us));
                session.grace_ends_at = Some(end);
                self.next_check = self.next_check.min(end);
            }
        }
    }

    /// Proposes `Dead` for every node whose timeout or grace period has ended, and schedules the
    /// next check. Proposes nothing while no node is responsive, and restarts all timeouts when one
    /// responds again.
    pub(super) fn detect_dead_nodes(&mut self, cx: Context<'_>, out: &mut Outbox) {
        let responsive = |id: &NodeId| cx.meta.is_alive(*id) && self.is_responsive(cx, *id);
        let isolated = !cx.meta.nodes.keys().any(responsive);
        if std::mem::replace(&mut self.isolated, isolated) && !isolated {
            self.restart_timeouts(cx.now);
        }
        self.next_check = cx.now.after_ms(cx.timing.node_heartbeat_ms);
        for node in cx.meta.nodes() {
            let health = self.observed.entry(node.id);
            let health = health.or_insert(NodeLiveness::new(cx.now));
            health.missed_checks += 1;
            let mut timed_out = cx.now > health.last_seen.after_ms(cx.timing.node_suspect_ms);
            match health.session.and_then(|session| session.grace_ends_at) {
                Some(end) if end <= cx.now => timed_out = true,
                Some(end) => self.next_check = self.next_check.min(end),
                None => {}
            }
            if timed_out && !isolated && node.state != NodeState::Dead {
                // Recoveries need not wait for the log: they are safe even if the node is alive.
                if !std::mem::replace(&mut health.declared_dead, true) {
                    out.schedule.mark_all();
                }
                let command = Command::SetNodeState {
                    id: node.id,
                    incarnation: node.incarnation,
                    state: NodeState::Dead,
                };
                out.propose(cx, command);
            }
        }
    }
}
