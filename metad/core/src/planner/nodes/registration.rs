//! Registers nodes, and keeps two processes from using one node id, as happens when a configuration
//! is copied to another machine.
//!
//! The leader refuses a new process while the registered one may be running. Refusals never enter
//! the log. A broken session shows that a process has ended. After a power loss or an election no
//! session breaks, so a short silence counts too.

use super::Nodes;
use crate::planner::outbox::Waiter;
use crate::planner::requests::unavailable;
use crate::planner::{Answer, Context, Outbox, ReplyId};
use crate::{Command, Registration};
use seamlog_wire::NodeId;
use seamlog_wire::error::{ErrorCode, WireError};
use seamlog_wire::identity::Admission;

impl Nodes {
    /// Proposes the registration, and answers `reply` when it is applied. Refuses immediately if id
    /// and name conflict, the incarnation (the number of the process's run) is outdated, or another
    /// process may be running with this id. The last refusal is retryable until that process proves
    /// to be alive.
    pub fn on_register(
        &mut self,
        cx: Context<'_>,
        out: &mut Outbox,
        mut node: Registration,
        reply: ReplyId,
    ) {
        self.note_if_removed(cx, &node);
        if let Some(current) = cx
            .meta
            .incarnation(node.id)
            .filter(|known| *known > node.incarnation)
        {
            return out.reply(reply, Answer::Registration(Admission::Outdated { current }));
        }
        let synced_by = |incarnation| self.journals.end(cx.meta, node.id, incarnation);
        let claim = &mut node.disk;
        let synced = synced_by(node.incarnation);
        if claim.journal_end < synced {
            return out.reply(
                reply,
                Answer::Registration(Admission::RolledBack { synced }),
            );
        }
        // The state checks the journal too, but does not know the latest heartbeats.
        claim
            .earlier
            .retain(|earlier| claim.journal_end >= synced_by(*earlier));
        match self.admit(cx, &node) {
            Ok(()) => out.propose_for(cx, Command::RegisterNode(node), Waiter::Request(reply)),
            Err(error) => out.reply(reply, Answer::Failed(error)),
        }
    }

    /// Checks that the process may register now. The error is retryable while it is unclear whether
    /// the previous process has ended.
    fn admit(&mut self, cx: Context<'_>, new: &Registration) -> Result<(), WireError> {
        let name = &new.name;
        let addr = cx.meta.node(new.id).map_or("", |holder| &holder.addr);
        cx.meta
            .check_registration(new)
            .map_err(|why| WireError::from(&why))?;
        if cx.meta.incarnation(new.id) == Some(new.incarnation) || !self.may_run(cx, new.id) {
            return Ok(());
        }
        let holder = self.observed.entry(new.id).or_default();
        holder.rival.take_if(|(rival, _)| *rival != new.incarnation);
        let (_, first_try) = *holder.rival.get_or_insert((new.incarnation, cx.now));
        // A heartbeat soon after the first try may be a late one from a process that has ended.
        if holder.last_seen <= first_try.after_ms(cx.timing.unresponsive_ms()) {
            let why = format!("another process may still be running as {name}, at {addr}");
            return Err(unavailable(why));
        }
        let why = format!(
            "{name} runs already, at {addr}, and two processes cannot share an id: stop that \
             process, or give this one its own id, name, certificate and empty data_dir"
        );
        Err(WireError::refused(ErrorCode::AlreadyExists, why))
    }

    /// Returns whether the process that is registered under `id` may still be running.
    fn may_run(&self, cx: Context<'_>, id: NodeId) -> bool {
        let is_recent = |at| cx.now.since(at) <= cx.timing.unresponsive_ms() * 1000;
        self.observed.get(&id).is_some_and(|health| {
            let connected = match health.session {
                Some(_) => !health.session_is_broken(),
                // The node may not have had time to open a session with this leader.
                None => is_recent(self.observing_since),
            };
            let alive = cx.meta.is_alive(id) && !health.declared_dead;
            alive && connected && is_recent(health.last_seen)
        })
    }
}
