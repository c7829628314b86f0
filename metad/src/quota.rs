//! Makes a tenant's changes wait for its `changes_per_s` (ADR 73). The planner limits ranges and
//! rolls.

use crate::access::Caller;
use crate::admin::AdminService;
use metad_core::Meta;
use seam_wire::access::Role;
use seam_wire::admin::AdminChange;
use seam_wire::policy::Mode;
use std::time::Duration;
use tonic::Status;

/// After a pause, the changes of this time pass at once.
pub const BURST_US: u64 = 10_000_000;
/// A change that opens segments counts once for this many ranges.
const RANGES_PER_CHANGE: u32 = 10;
/// A caller would take a leader that is silent for much longer for dead.
const MAX_WAIT: Duration = Duration::from_secs(1);

impl AdminService {
    /// Waits until the caller's quota allows `change`, and returns the principal that it counts
    /// against. Admins and routers have no quota, and nobody has one below format level 3.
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
    let asked = if let AdminChange::CreateTopic { name, config } = change {
        config.ranges.saturating_sub(present(name))
    } else if let AdminChange::AddRanges { name, total } = change {
        total.saturating_sub(present(name))
    } else if let AdminChange::RollTopic {
        name,
        range_index: None,
    } = change
    {
        present(name)
    } else {
        0
    };
    asked.min(seam_wire::topic::MAX_RANGES)
}
