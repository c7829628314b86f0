//! Makes a tenant's changes wait for its `changes_per_s` (ADR 73), and its queries for its share of
//! the leader's time. A tenant is a client that is not an admin. The planner limits ranges and
//! rolls.

use crate::api::access::Caller;
use crate::api::admin::AdminService;
use crate::api::status::not_leader;
use crate::engine::EngineGuard;
use metad_core::Meta;
use seamlog_service::throttle::Throttle;
use seamlog_wire::access::Role;
use seamlog_wire::admin::AdminChange;
use seamlog_wire::policy::Mode;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::Status;

/// An idle tenant saves up its quota of changes for at most this many microseconds.
pub const BURST_US: u64 = 10_000_000;
/// A change that opens segments counts once for this many ranges.
const RANGES_PER_CHANGE: u32 = 10;
/// The longest wait for a quota. After a much longer silence, a caller would think the leader dead.
const MAX_WAIT: Duration = Duration::from_secs(1);
/// For how long in each second a tenant's queries may hold the lock, which rolls need too.
const QUERY_US_PER_S: u64 = 250_000;
/// An idle tenant saves up its quota of lock time for at most this many microseconds.
pub const QUERY_BURST_US: u64 = 1_000_000;

/// A lock's guard. `payer` is charged the microseconds for which it lives.
pub struct Timed<G> {
    guard: G,
    payer: Option<Arc<Throttle>>,
    since: Instant,
}

impl<G> Timed<G> {
    /// Calls `lock` once `payer` has no debt. Fails after [`MAX_WAIT`].
    async fn lock(payer: Option<Arc<Throttle>>, lock: impl FnOnce() -> G) -> Result<Self, Status> {
        if let Some(payer) = &payer
            && tokio::time::timeout(MAX_WAIT, payer.turn(0)).await.is_err()
        {
            let why = "this principal's queries take too much of metad's time; ask less often";
            return Err(Status::resource_exhausted(why));
        }
        Ok(Timed {
            guard: lock(),
            payer,
            since: Instant::now(),
        })
    }
}

impl<G> Deref for Timed<G> {
    type Target = G;

    fn deref(&self) -> &G {
        &self.guard
    }
}

impl<G> Drop for Timed<G> {
    fn drop(&mut self) {
        if let Some(payer) = &self.payer {
            payer.charge(self.since.elapsed().as_micros() as u64);
        }
    }
}

impl AdminService {
    /// Like [`Self::lock_current`], for a query whose work grows with the cluster. In `enforce` it
    /// waits while a tenant has used up its share of the lock.
    pub async fn lock_for(&self, caller: &Caller) -> Result<Timed<EngineGuard<'_>>, Status> {
        let mode = self.lock_current().await?.meta().policy().mode();
        let who = &caller.principal;
        let pays = mode == Mode::Enforce && !caller.is_admin && who.role == Role::Client;
        let payer = pays.then(|| self.queries.of(&who.user, Some(QUERY_US_PER_S)));
        let guard = Timed::lock(payer, || self.engine.lock()).await?;
        let guard = Some(guard).filter(|guard| guard.planner().leads());
        guard.ok_or_else(|| not_leader(&self.engine))
    }

    /// Waits until the caller's quota allows `change`, and returns the principal that it counts
    /// against. Admins and routers have no quota, and nobody has one in the mode `off`.
    /// Fails after [`MAX_WAIT`] with a status that makes the caller ask again.
    pub async fn wait_for_quota(
        &self,
        caller: &Caller,
        change: &AdminChange,
    ) -> Result<Option<String>, Status> {
        let user = &caller.principal.user;
        if caller.is_admin || caller.principal.role != Role::Client || user.is_empty() {
            return Ok(None);
        }
        let (per_s, ranges) = {
            let guard = self.engine.lock();
            let policy = guard.meta().policy();
            if policy.mode() == Mode::Off {
                return Ok(None);
            }
            (
                policy.limits_of(user).changes_per_s,
                opened_ranges(guard.meta(), change),
            )
        };
        let cost = ranges.div_ceil(RANGES_PER_CHANGE).max(1);
        let throttle = self.changes.of(user, per_s);
        if tokio::time::timeout(MAX_WAIT, throttle.turn(cost.into()))
            .await
            .is_err()
        {
            return Err(Status::resource_exhausted(format!(
                "{user} asks for more changes than its quota allows: slow down, or ask an admin \
                 to run `seam quota set '{user}' --changes-per-s N`"
            )));
        }
        Ok(Some(user.to_string()))
    }
}

/// Returns the number of ranges in which `change` opens a segment, if that can be more than one.
fn opened_ranges(meta: &Meta, change: &AdminChange) -> u32 {
    let present = |name: &str| meta.topic_named(name).map_or(0, |it| it.config.ranges);
    let asked = if let Some((name, new)) = change.new_topic() {
        let ranges = new.resolve(meta.topic_defaults()).ranges;
        ranges.saturating_sub(present(name))
    } else if let AdminChange::AddRanges { name, total } = change {
        total.saturating_sub(present(name))
    } else if let AdminChange::RollTopic {
        name,
        range_index: None,
    }
    | AdminChange::CompactTopic { name } = change
    {
        present(name)
    } else {
        0
    };
    asked.min(seamlog_wire::topic::MAX_RANGES)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use seamlog_service::throttle::Throttles;

    #[tokio::test]
    async fn a_slow_query_delays_only_the_next_of_its_own_principal() {
        let throttles = Throttles::new(0);
        let lock = |user: &str| Timed::lock(Some(throttles.of(&user.into(), Some(1))), || ());
        let slow = lock("greedy").await.unwrap();
        tokio::time::sleep(Duration::from_millis(1)).await;
        drop(slow);
        assert!(lock("greedy").now_or_never().is_none());
        assert!(lock("gentle").await.is_ok());
    }
}
