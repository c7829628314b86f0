//! Looks for a router that is nearer or has less load, and moves the connector there: the shell
//! around [`Spread`](seamlog_sdk_core::spread::Spread) (ADR 94).
//!
//! The new connection has answered before it replaces the old one, so a failed attempt costs the
//! streams nothing.

use super::{DialFailure, DialNumber, RouterConnection, RouterConnector};
use crate::config::{ClientConfig, Peer};
use crate::query::ATTEMPT_TIMEOUT;
use seamlog_sdk_core::spread::Standing;
use seamlog_transport::Role;
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::{FromRouter, ToRouter};
use seamlog_wire::routers::RouterLoad;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How many times one search for a better router (a *look*) dials addresses that several routers
/// share, such as a load balancer's, to reach a better one by chance.
const SHARED_DIALS: usize = 12;
/// The connector remembers this many routers that its settings do not list, for a failover.
const LEARNED_ROUTERS: usize = 4;
/// How long a new connection's first user waits for its move into the client's zone.
const FIRST_LOOK_PATIENCE: Duration = Duration::from_millis(500);

/// Looks for a better router periodically, while the connection `dial` is open and current.
pub(super) async fn run(connector: Weak<RouterConnector>, dial: DialNumber) {
    let mut last = None::<(Instant, u64)>;
    let mut router_zone = None;
    loop {
        let Some(routers) = connector.upgrade() else {
            return;
        };
        let Some(router) = routers.open_connection().filter(|it| it.dial == dial) else {
            return;
        };
        let now = Instant::now();
        let stats = router.quic.stats();
        let bytes = stats.udp_tx.bytes + stats.udp_rx.bytes;
        let bytes_per_s = last.replace((now, bytes)).map_or(0, |(then, before)| {
            (bytes - before) * 1_000 / (now - then).as_millis().max(1) as u64
        });
        let wants_look = (routers.spread.lock()).wants_look(bytes_per_s, router_zone.as_deref());
        if wants_look {
            // The look is boxed, or the task of every idle connection would have its size.
            router_zone = Box::pin(routers.look(&router, bytes_per_s)).await;
        }
        routers.looked.send_modify(|it| *it = dial.serial.max(*it));
        let pause = Duration::from_micros(routers.spread.lock().pause_us());
        drop((routers, router));
        sleep(pause).await;
    }
}

impl RouterConnector {
    /// Gives the connection `dial` time to move into the client's zone, because a read with
    /// `follow(false)` stays on the connection on which it began.
    pub(super) async fn await_first_look(&self, dial: DialNumber) {
        if self.config.zone.is_some() {
            let mut looked = self.looked.subscribe();
            let _ = timeout(
                FIRST_LOOK_PATIENCE,
                looked.wait_for(|it| *it >= dial.serial),
            )
            .await;
        }
    }

    /// Asks `current` for the loads, and moves if the core finds a better router. Returns the zone
    /// of `current`, if it has answered.
    async fn look(&self, current: &Arc<RouterConnection>, bytes_per_s: u64) -> Option<String> {
        let (own, mut others) = self.ask_loads(current).await?;
        others.retain(|router| !routes(&self.config, router).is_empty());
        let all = others.iter().chain([&own]);
        let dials = all.flat_map(|router| routes(&self.config, router));
        let unlisted = dials.filter_map(|(listed, peer)| listed.is_none().then_some(peer));
        *self.learned.lock() = unlisted.take(LEARNED_ROUTERS).collect();
        let here = Standing {
            router: &own,
            bytes_per_s,
        };
        let target = self.spread.lock().choose(self.clock.now(), here, &others);
        if let Some(target) = target
            && let Some(better) = self.reach(here, target).await
        {
            self.move_to(current, &better);
        }
        Some(own.zone)
    }

    /// Returns the load of `router` and those of the others, or `None` if it does not tell them.
    async fn ask_loads(
        &self,
        router: &Arc<RouterConnection>,
    ) -> Option<(RouterLoad, Vec<RouterLoad>)> {
        let mut used = None;
        let asking = self.exchange_with(router.clone(), Frame::new(ToRouter::Loads), &mut used);
        let error = match timeout(ATTEMPT_TIMEOUT, asking).await {
            Ok(Ok((frame, stream))) => match frame.msg {
                FromRouter::Loads { own, others } => {
                    router.own_name.get_or_init(|| own.name.clone());
                    return Some((*own, others));
                }
                FromRouter::Error { error } => error,
                other => stream.unexpected(&other),
            },
            Ok(Err(error)) => error,
            Err(_) => self.timeout_error(ATTEMPT_TIMEOUT, Some(router.dial)),
        };
        tracing::debug!(%error, "cannot ask for the routers' loads");
        None
    }

    /// Returns a connection to `target`, or to another router behind the same address, if the load
    /// that this router itself reports is better. Avoids an unreachable `target` for a while.
    async fn reach(
        &self,
        here: Standing<'_>,
        target: &RouterLoad,
    ) -> Option<Arc<RouterConnection>> {
        let secret = self.secret().await.ok()?;
        for (listed, peer) in routes(&self.config, target) {
            let router = match self.dial_one(&peer, listed, &secret).await {
                Ok(router) => router,
                Err(DialFailure { text: error, .. }) => {
                    tracing::debug!(router = %target.name, %error, "cannot reach a better router");
                    break;
                }
            };
            let Some((there, _)) = self.ask_loads(&router).await else {
                continue;
            };
            if self.spread.lock().gains(self.clock.now(), here, &there) {
                return Some(router);
            }
            if there.name == target.name {
                return None;
            }
        }
        self.spread.lock().shun(self.clock.now(), &target.name);
        None
    }

    /// Replaces `old` with `new`, unless a failure has made the connector dial meanwhile.
    fn move_to(&self, old: &RouterConnection, new: &Arc<RouterConnection>) {
        let Ok(mut next_dial) = self.next_dial.try_lock() else {
            return;
        };
        if (self.current.lock().as_ref()).is_none_or(|it| it.dial != old.dial) {
            return;
        }
        if let Some(index) = new.dial.listed {
            *next_dial = index + 1;
        }
        self.adopt(new);
        self.moved_to.send_replace(new.dial.serial);
        self.counters.router_moves.add(1);
        let [from, to] = [old, new].map(|it| it.own_name.get().unwrap_or(&it.name));
        tracing::debug!(%from, %to, "moving to a router that is nearer or has less load");
    }
}

/// Returns the dials that may reach `target`, each with its index in the settings. A client that
/// lists a shared address dials no other, because it may not be meant to pass its load balancer.
fn routes(config: &ClientConfig, target: &RouterLoad) -> Vec<(Option<usize>, Peer)> {
    let named = |name: &str| {
        let entries = config.routers.iter().enumerate();
        let found = entries.filter(|(_, peer)| peer.name == name);
        Vec::from_iter(found.map(|(index, peer)| (Some(index), peer.clone())))
    };
    let own = named(&target.name);
    let shared = named(Role::Router.as_str());
    if !own.is_empty() {
        return own;
    }
    if !shared.is_empty() {
        return shared.into_iter().cycle().take(SHARED_DIALS).collect();
    }
    let addr = target.addr.clone().filter(|_| !config.only_listed_routers);
    let name = target.name.clone();
    Vec::from_iter(addr.map(|addr| (None, Peer { name, addr })))
}

#[test]
fn only_a_client_without_a_shared_address_dials_an_advertised_one() {
    let target = RouterLoad {
        name: "router-2".into(),
        addr: Some("advertised".into()),
        ..RouterLoad::default()
    };
    for (listed, only_listed, expected) in [
        ("router-1 router-2", false, Some("router-2:1")),
        ("router-1", false, Some("advertised")),
        ("router-1", true, None),
        ("router router-1", false, Some("router:1")),
    ] {
        let peers = listed.split(' ').map(|name| Peer {
            name: name.into(),
            addr: format!("{name}:1"),
        });
        let tls = crate::TlsPaths::new("ca".into(), "cert".into(), "key".into());
        let mut config = ClientConfig::new(peers.collect(), Vec::new(), tls);
        config.only_listed_routers = only_listed;
        let mut dialed = Vec::from_iter(routes(&config, &target).into_iter().map(|it| it.1.addr));
        dialed.dedup();
        assert_eq!(dialed, Vec::from_iter(expected), "{listed}");
    }
}
