//! Tells a listener when a client must leave, because the router has *withdrawn* from a range that
//! the client writes or reads: it is cut off from the range's nodes or from metad, and leaves the
//! range to another router (ADR 86). Other clients keep their connections.

use super::handle::Session;
use crate::cluster::range_name::RangeName;
use futures::future::BoxFuture;
use seamlog_wire::traps::{self, Trap};
use std::time::Duration;

/// A client that has opened this many ranges counts as using all.
const MAX_USED_RANGES: usize = 1024;
/// The time in which the other routers learn of a withdrawal. Before that they would send the
/// client back. A new client can also ask for the leaders in this time.
const NOTICE: Duration = Duration::from_millis(1_500);

impl Session {
    /// Notes that the client opens the range `name`, if that exists.
    pub(super) fn note_use(&self, name: &RangeName) {
        let found = self
            .cluster
            .metadata
            .read()
            .resolve(&name.topic, name.topic_id, name.index);
        let mut used = self.used.lock();
        if let Ok(range) = found
            && used.len() < MAX_USED_RANGES
            && let Err(at) = used.binary_search(&range)
        {
            used.insert(at, range);
        }
    }

    /// Waits until this router stops coordinating `group`. The group's task may then be stuck in a
    /// write, and cannot tell its clients.
    pub async fn until_group_withdrawn(&self, group: &str) {
        let mut live = self.watch_brokers();
        let _ = live
            .wait_for(|it| it.has_withdrawn() && !it.coordinates(group))
            .await;
    }

    /// Waits until the listener must close the client's connection, and returns why.
    pub fn until_sent_away(&self) -> BoxFuture<'_, &'static str> {
        Box::pin(async move {
            let list = self.cluster.brokers.as_ref();
            let Some(list) = list.filter(|_| !traps::active(Trap::WithdrawnKeepsClients)) else {
                return std::future::pending().await;
            };
            let mut live = list.live();
            loop {
                let _ = live.wait_for(|it| it.has_withdrawn()).await;
                tokio::time::sleep(NOTICE).await;
                let (brokers, used) = (live.borrow(), self.used.lock());
                if brokers.sends_away(&used)
                    || (used.len() == MAX_USED_RANGES && brokers.has_withdrawn())
                {
                    return "this router is cut off from nodes or from metad; use another router";
                }
            }
        })
    }
}
