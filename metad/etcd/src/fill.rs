//! Starts an empty log in etcd from a given state, for `metad --force-new-cluster`.

use crate::keys::Keys;
use crate::store::{EtcdStore, StoreError};
use crate::{EtcdSettings, StartError};
use std::time::Duration;

/// The state must be written within this time. Meanwhile no member can lead.
const LEASE: Duration = Duration::from_secs(120);

/// Stores `state` as the log's first snapshot, through the first endpoint that works. Holds the
/// leadership meanwhile.
///
/// # Errors
/// The settings are invalid, the prefix has a log or a leader already, or no endpoint works.
pub async fn fill_empty_log(settings: &EtcdSettings, state: &[u8]) -> Result<(), StartError> {
    settings.validate()?;
    let mut failures = Vec::new();
    for endpoint in &settings.endpoints {
        match fill_through(settings, endpoint, state).await {
            Ok(()) => return Ok(()),
            Err(StoreError::Rejected) => {
                let Keys { log, images, .. } = Keys::new(&settings.prefix);
                return Err(StartError::NotEmpty { log, images });
            }
            Err(why) => failures.push(format!("{endpoint}: {why}")),
        }
    }
    Err(StartError::Unreachable(failures.join("; ")))
}

async fn fill_through(
    settings: &EtcdSettings,
    endpoint: &str,
    state: &[u8],
) -> Result<(), StoreError> {
    let store = EtcdStore::connect(settings, endpoint).await?;
    let (lease, _) = store.grant_lease(LEASE).await?;
    let fill = async {
        let term = store.claim(&settings.name, lease).await?;
        let log = store.load(u64::MAX).await?;
        if log.snapshot.is_some() || !log.entries.is_empty() {
            return Err(StoreError::Rejected);
        }
        // A term is a revision, so all later commands get a higher index.
        store.save(term, term, state, &[]).await
    };
    let outcome = fill.await;
    store.revoke(lease).await;
    outcome
}
