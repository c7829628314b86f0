//! One watcher's stream: a snapshot of the state if the watcher needs one, then every update in
//! order.

use crate::engine::Engine;
use crate::engine::hub::{HubRead, encode_update};
use crate::process::metrics::GaugeGuard;
use bytes::Bytes;
use futures::Stream;
use seamlog_grpc::WatchUpdate;
use seamlog_wire::access::Role;
use seamlog_wire::meta::MetaItem;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::Status;

/// Maximum number of items in one message of a snapshot.
const PART_ITEMS: usize = 2048;
/// How long a watcher waits for this member to catch up before it is sent to another member.
pub const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);

/// The server's side of one watch stream.
struct Watcher {
    engine: Arc<Engine>,
    /// Only a router gets the access policy: the ACLs, users and quotas.
    role: Role,
    /// Counts this stream in the `watchers` gauge.
    _open: GaugeGuard,
    /// The hub's newest version.
    changes: watch::Receiver<u64>,
    /// All updates up to and including this version are sent or in `unsent`.
    version: u64,
    /// Encoded updates to send next, oldest first.
    unsent: Box<dyn Iterator<Item = Bytes> + Send>,
    /// After this time without an update, the stream sends an empty one as a keep-alive.
    idle: Duration,
    /// Since when this member has applied less than the watcher has seen, if it has. The stream
    /// fails after [`CATCH_UP_TIMEOUT`] of that.
    behind_since: Option<Instant>,
}

/// Streams the updates after `after_version`. Starts with a snapshot if that version is 0 or too
/// old, and sends a keep-alive after `idle` without an update. Ends with an error if the watcher
/// falls too far behind, or stays ahead of this member for [`CATCH_UP_TIMEOUT`].
pub fn watch(
    engine: Arc<Engine>,
    role: Role,
    after_version: u64,
    idle: Duration,
) -> impl Stream<Item = Result<WatchUpdate, Status>> + Send + 'static {
    let mut watcher = Watcher {
        engine: engine.clone(),
        role,
        _open: GaugeGuard::new(&engine.metrics.watchers),
        changes: engine.hub.changes(),
        version: after_version,
        unsent: Box::new(std::iter::empty()),
        idle,
        behind_since: None,
    };
    if after_version == 0 || engine.hub.after(after_version, role) == HubRead::TooOld {
        let meta = engine.state();
        watcher.version = meta.version();
        let policy = (role == Role::Router).then(|| meta.policy().as_changes());
        let policy = policy.into_iter().flatten().map(MetaItem::Policy);
        let items = meta.into_items().chain(policy);
        watcher.unsent = Box::new(snapshot_parts(watcher.version, items));
        engine.metrics.watch_snapshots.inc();
    }
    futures::stream::try_unfold(watcher, |mut watcher| async move {
        let update = watcher.next().await?;
        Ok(Some((
            WatchUpdate {
                update,
                ..Default::default()
            },
            watcher,
        )))
    })
}

impl Watcher {
    async fn next(&mut self) -> Result<Bytes, Status> {
        loop {
            if let Some(update) = self.unsent.next() {
                return Ok(update);
            }
            match self.engine.hub.after(self.version, self.role) {
                HubRead::Updates(updates) => {
                    self.behind_since = None;
                    self.version += updates.len() as u64;
                    self.unsent = Box::new(updates.into_iter());
                    continue;
                }
                HubRead::TooOld => {
                    self.engine.metrics.watchers_dropped.inc();
                    let why = "the watcher is too slow; watch again to get the whole state";
                    return Err(Status::aborted(why));
                }
                HubRead::UpToDate => self.behind_since = None,
                HubRead::NotYet => {
                    if self.behind_since.get_or_insert_with(Instant::now).elapsed()
                        > CATCH_UP_TIMEOUT
                    {
                        let why = "this member is behind the watcher; ask another member";
                        return Err(Status::unavailable(why));
                    }
                }
            }
            // The hub lives as long as `self.engine`, so only the timeout can fail.
            let changed = tokio::time::timeout(self.idle, self.changes.changed()).await;
            if changed.is_err() {
                return Ok(encode_update(self.version, false, Vec::new()));
            }
        }
    }
}

/// Splits a snapshot into messages of bounded size. All but the last carry version 0, so a watcher
/// that is interrupted asks for a new snapshot.
fn snapshot_parts(
    version: u64,
    items: impl Iterator<Item = MetaItem>,
) -> impl Iterator<Item = Bytes> {
    let mut rest = Some(items.peekable());
    std::iter::from_fn(move || {
        let part = rest.as_mut()?.take(PART_ITEMS).collect();
        let is_last = rest.take_if(|rest| rest.peek().is_none()).is_some();
        let version = if is_last { version } else { 0 };
        Some(encode_update(version, true, part))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::hub::Hub;
    use futures::StreamExt;
    use seamlog_service::metrics::Registry;
    use seamlog_wire::meta::MetaUpdate;

    #[test]
    fn a_large_snapshot_comes_in_parts_and_only_the_last_has_its_version() {
        let ids = (0..=PART_ITEMS as u64 * 2).map(seamlog_wire::SegmentId);
        let items = Vec::from_iter(ids.map(|next_segment| MetaItem::Ids { next_segment }));
        let parts: Vec<MetaUpdate> = snapshot_parts(9, items.iter().cloned())
            .map(|part| MetaUpdate::decode(&part).unwrap())
            .collect();
        assert_eq!(Vec::from_iter(parts.iter().map(|p| p.version)), [0, 0, 9]);
        assert!(parts.iter().all(|part| part.reset));
        assert!(parts.into_iter().flat_map(|part| part.items).eq(items));
        assert_eq!(snapshot_parts(3, std::iter::empty()).count(), 1);
    }

    /// Returns an engine whose hub has room for four updates.
    fn engine() -> Arc<Engine> {
        let hub = Hub::new(4, usize::MAX);
        Engine::new(
            Default::default(),
            hub,
            &Registry::new("test"),
            Default::default(),
            Default::default(),
        )
    }

    async fn update(
        stream: &mut (impl Stream<Item = Result<WatchUpdate, Status>> + Unpin),
    ) -> Result<u64, Status> {
        let next = stream.next().await.expect("the stream goes on")?;
        Ok(MetaUpdate::decode(&next.update).unwrap().version)
    }

    #[tokio::test]
    async fn a_slow_watcher_is_dropped_without_affecting_a_quick_one() {
        let engine = engine();
        let mut quick = Box::pin(watch(
            engine.clone(),
            Role::Segd,
            0,
            Duration::from_secs(60),
        ));
        let mut slow = Box::pin(watch(
            engine.clone(),
            Role::Segd,
            0,
            Duration::from_secs(60),
        ));
        assert_eq!(update(&mut quick).await.unwrap(), 0);
        assert_eq!(update(&mut slow).await.unwrap(), 0);
        assert_eq!(engine.metrics.watchers.get(), 2);
        for version in 1..=5 {
            engine.hub.publish(version, Vec::new());
            assert_eq!(update(&mut quick).await.unwrap(), version);
        }
        let status = update(&mut slow).await.unwrap_err();
        assert_eq!(status.code(), tonic::Code::Aborted);
        assert!(slow.next().await.is_none());
        drop(slow);
        assert_eq!(engine.metrics.watchers.get(), 1);
        assert_eq!(engine.metrics.watchers_dropped.get(), 1);
        engine.hub.publish(6, Vec::new());
        assert_eq!(update(&mut quick).await.unwrap(), 6);
    }

    #[tokio::test]
    async fn a_watcher_ahead_of_this_member_waits_for_it() {
        let engine = engine();
        let mut ahead = Box::pin(watch(
            engine.clone(),
            Role::Segd,
            2,
            Duration::from_secs(60),
        ));
        let publish = async {
            for version in 1..=3 {
                engine.hub.publish(version, Vec::new());
                tokio::task::yield_now().await;
            }
        };
        let (next, ()) = tokio::join!(update(&mut ahead), publish);
        assert_eq!(next.unwrap(), 3, "no snapshot and no old update is sent");
    }
}
