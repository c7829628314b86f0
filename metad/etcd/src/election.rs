//! Leader election: the member that creates the leader key leads while it renews the key's lease.
//!
//! The lease only decides when others may take over. Safety does not depend on it, because every
//! write checks the term.

use super::shared::MemberState;
use super::store::{EtcdStore, LeaderKey, StoreError};
use metad_log::Leadership;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// The longest pause before the next attempt, after a lost election or an error.
const PAUSE: Duration = Duration::from_millis(200);

/// Campaigns whenever no member leads, and renews the lease while this member does. Revokes a
/// leader key that this member's previous process left behind. After resigning, waits up to one
/// lease for another member to win. Runs until it is aborted.
pub async fn run(shared: Arc<MemberState>) {
    let name = &shared.settings.name;
    let mut leadership = shared.leadership.subscribe();
    let mut stores = shared.store.subscribe();
    loop {
        let Some(store) = stores.borrow_and_update().clone() else {
            drop(stores.changed().await);
            continue;
        };
        leadership.mark_unchanged();
        match shared.election().leader {
            // An earlier process of this member left the key behind. A key with this name that is
            // newer than this process belongs to another live process with the same name, and must
            // stay.
            Some(leader)
                if leader.name == *name && shared.first_revision.get() >= Some(&leader.term) =>
            {
                store.revoke(leader.lease).await;
                drop(timeout(PAUSE, leadership.changed()).await);
            }
            Some(_) => drop(leadership.changed().await),
            None => match campaign(&shared, &store).await {
                Ok(TermEnd::Resigned) => {
                    // Give the other members time to take over.
                    let taken = |now: &Leadership| now.leader.iter().any(|leader| leader != name);
                    drop(timeout(shared.settings.lease, leadership.wait_for(taken)).await);
                }
                Ok(TermEnd::Lost) | Err(StoreError::Rejected) => {
                    drop(timeout(PAUSE, leadership.changed()).await)
                }
                Err(why) => {
                    tracing::debug!(%why, "cannot campaign for leadership");
                    sleep(PAUSE).await;
                }
            },
        }
    }
}

/// Why this member stopped leading.
enum TermEnd {
    /// The member was asked to transfer leadership.
    Resigned,
    /// The lease expired or was not renewed in time, or the leader key was deleted.
    Lost,
}

/// Tries to become the leader, and leads until the term ends.
async fn campaign(shared: &MemberState, store: &EtcdStore) -> Result<TermEnd, StoreError> {
    let name = shared.settings.name.clone();
    let requested_at = Instant::now();
    let (lease, ttl) = store.grant_lease(shared.settings.lease).await?;
    let lead = async {
        let term = store.claim(&name, lease).await?;
        shared.set_own_term(Some(term));
        shared.note_leader(term, Some(LeaderKey { term, name, lease }));
        let end = hold_lease(shared, lease, ttl, requested_at).await;
        shared.set_own_term(None);
        Ok(end)
    };
    let outcome = lead.await;
    // Revoke after an error too: the key may have been created although the call failed.
    let current = shared.store.borrow().clone();
    current.as_ref().unwrap_or(store).revoke(lease).await;
    outcome
}

/// Renews `lease` until the term ends. `renewed` is when the last successful request was sent.
async fn hold_lease(
    shared: &MemberState,
    lease: i64,
    ttl: Duration,
    mut renewed: Instant,
) -> TermEnd {
    let mut leadership = shared.leadership.subscribe();
    loop {
        tokio::select! {
            () = sleep(ttl / 4) => {}
            () = shared.resign.notified() => return TermEnd::Resigned,
            _ = leadership.wait_for(|now| !now.is_leader) => return TermEnd::Lost,
        }
        let now = Instant::now();
        let store = shared.store.borrow().clone();
        if let Some(store) = store {
            match timeout(ttl / 4, store.renew(lease)).await {
                Ok(Ok(true)) => renewed = now,
                Ok(Ok(false)) => return TermEnd::Lost,
                Ok(Err(_)) | Err(_) => {}
            }
        }
        if renewed.elapsed() >= ttl {
            return TermEnd::Lost;
        }
    }
}
