//! Two processes under one id, as when a configuration is copied to another machine. While the one
//! that is registered lives, the other is refused; after its end, the next one is taken at once.
//! Nothing of a refusal enters the log.
//!
//! A process that ended shows by its session. Where that cannot show (its machine lost power, this
//! leader is new) a short silence does, so a restart waits for less than the suspicion time.

use super::Planner;
use super::answers::wire_error;
use crate::command::Refusal;
use crate::state::Meta;
use crate::state::records::Node;

use seam_wire::error::{ErrorCode, WireError};
use seam_wire::{Incarnation, NodeId, Tick};

/// A process that asked for the id of another.
#[derive(Clone, Copy, Debug)]
pub(super) struct Claim {
    incarnation: Incarnation,
    /// When it first asked.
    since: Tick,
}

impl Planner {
    /// Why this process may not register now; `retryable` while the one before it may have ended
    /// without a sign.
    pub(super) fn refuse_registration(
        &mut self,
        now: Tick,
        meta: &Meta,
        id: NodeId,
        name: &str,
        incarnation: Incarnation,
    ) -> Option<WireError> {
        let holder = meta.nodes.get(&id);
        match (meta.may_register(id, name, incarnation), holder) {
            (Ok(()), _) => {}
            (Err(Refusal::StaleIncarnation { .. }), Some(holder)) => {
                return Some(replaced(name, holder));
            }
            (Err(why), _) => return Some(wire_error(&why)),
        }
        let holder = holder.filter(|holder| {
            holder.view.incarnation != incarnation && self.may_live(now, id, holder)
        })?;
        let heard = self.heard.get(&id).map_or(now, |heard| heard.last);
        let claim = self
            .claims
            .get(&id)
            .copied()
            .filter(|claim| claim.incarnation == incarnation);
        let claim = claim.unwrap_or(Claim {
            incarnation,
            since: now,
        });
        self.claims.insert(id, claim);
        // What came late from a process that ended is not taken for its life.
        Some(if heard > claim.since.after_ms(self.timing.quiet_ms()) {
            let why = format!(
                "{name} runs already, at {}, and two processes cannot have one id: stop that one, or give this one an id, a \
                 name, a certificate and an empty data_dir of its own",
                holder.view.addr
            );
            WireError::refused(ErrorCode::AlreadyExists, why)
        } else {
            let why = format!(
                "another process that is {name} may still run, at {}",
                holder.view.addr
            );
            WireError::retry(ErrorCode::Unavailable, why)
        })
    }

    fn may_live(&self, now: Tick, id: NodeId, node: &Node) -> bool {
        let quiet_ms = self.timing.quiet_ms();
        let is_heard = self
            .heard
            .get(&id)
            .is_some_and(|heard| now <= heard.last.after_ms(quiet_ms));
        let is_given_up = node.is_dead() || self.liveness.is_given_up(id);
        is_heard && !is_given_up && self.liveness.may_stand(now, id, quiet_ms)
    }
}

fn replaced(name: &str, holder: &Node) -> WireError {
    let why = format!(
        "another process registered as {name} after this one was started, at {}, and took its place: stop the one that should \
         not run, then start the other again (if no other runs, the clock of this machine is behind)",
        holder.view.addr
    );
    WireError::refused(ErrorCode::InvalidArgument, why)
}
