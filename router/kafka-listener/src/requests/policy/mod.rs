//! The requests about ACLs, users and quotas, which together are the *policy* (ADR 72, ADR 88).
//!
//! metad authorizes each change again. The check here only keeps forbidden requests away from it.

pub mod acls;
pub mod quotas;
pub mod users;

use crate::refusal::{Refusal, require};
use kafka_protocol::ResponseError::{ClusterAuthorizationFailed, InvalidRequest};
use router_service::Session;
use seamlog_wire::access::Resource;
use seamlog_wire::admin::request::ChangePolicy;
use seamlog_wire::policy::{InvalidPolicy, MAX_CHANGES, Operation, PolicyChange};
use seamlog_wire::{ErrorCode, WireError};
use std::time::Duration;

/// The time for one request. Clients wait 30 s by default.
const LIMIT: Duration = Duration::from_secs(25);

fn admit_changes(session: &Session, count: usize) -> Result<(), Refusal> {
    require(session, Operation::Alter, Resource::Cluster)?;
    check_count(count)
}

fn check_count(changes: usize) -> Result<(), Refusal> {
    if changes > MAX_CHANGES {
        let why = InvalidPolicy::TooManyChanges.to_string();
        return Err(Refusal::new(InvalidRequest, why));
    }
    Ok(())
}

async fn commit(
    session: &Session,
    changes: Vec<PolicyChange>,
    limit: Duration,
) -> Result<(), Refusal> {
    if changes.is_empty() {
        return Ok(());
    }
    let changed = session.call_metad(ChangePolicy { changes }, limit).await;
    let routers = changed.map_err(refusal_of)?.lagging_routers;
    if !routers.is_empty() {
        // Kafka's answer has no place for this.
        tracing::warn!(
            ?routers,
            "these routers may still use the old policy; run `seam status`"
        );
    }
    Ok(())
}

fn refusal_of(error: WireError) -> Refusal {
    if error.code == ErrorCode::NotAuthorized {
        return Refusal::new(ClusterAuthorizationFailed, error.detail);
    }
    Refusal::of(error, InvalidRequest)
}
