//! The simulated network: it delays packets, holds them during cuts and breaks connections.
//!
//! Streams are reliable and ordered, as in QUIC. Only between segd nodes may a plan also lose,
//! repeat and reorder writes, because their protocol promises to tolerate that.

use super::{Cluster, now_us, with};
use crate::world::plan::Plan;
use crate::world::process::Proc;
use crate::world::rng::{Rng, lane_between};
use seamlog_transport::TlsPaths;
use seamlog_transport::memory::{Link, OUTBOX, Packet};
use std::net::SocketAddr;
use std::sync::Arc;

/// What the network has done in this run.
#[derive(Clone, Copy, Debug, Default)]
pub struct NetCounters {
    /// Writes to streams. One write may hold several frames.
    pub messages: u64,
    /// Writes between nodes that were dropped.
    pub lost: u64,
    /// Writes between nodes that arrived twice.
    pub duplicated: u64,
    /// Packets that had to wait for a cut to end.
    pub stalled: u64,
}

pub(super) struct Network {
    /// By the index of the sending host, then of the receiving host.
    routes: Vec<Vec<Route>>,
    /// The connections that may still be open.
    links: Vec<Arc<Link>>,
    counters: NetCounters,
}

/// One direction between two hosts.
struct Route {
    rng: Rng,
    /// The fixed part of the delay.
    base_us: u64,
    /// The number of faults that cut this route now.
    cuts: u32,
    /// The packets that wait for the cuts to end, oldest first.
    stalled: Vec<Packet>,
}

impl Network {
    pub fn new(plan: &Plan) -> Network {
        // The world reaches the cluster like one more client.
        let hosts = || plan.sizes.procs().chain([Proc::Client(u8::MAX)]);
        let route = |from, to| {
            let mut rng = Rng::new(plan.seed, lane_between(from, to));
            Route {
                base_us: rng.between(plan.net.base_min_us, plan.net.base_max_us),
                rng,
                cuts: 0,
                stalled: Vec::new(),
            }
        };
        let routes_from = |from| hosts().map(|to| route(from, to)).collect();
        Network {
            routes: hosts().map(routes_from).collect(),
            links: Vec::new(),
            counters: NetCounters::default(),
        }
    }
}

impl Route {
    fn set_cuts(&mut self, cuts: u32) {
        self.cuts = cuts;
        if cuts == 0 {
            self.stalled.drain(..).for_each(Packet::deliver);
        }
    }
}

impl Cluster {
    fn route(&mut self, from: Proc, to: Proc) -> &mut Route {
        &mut self.net.routes[self.plan.sizes.index(from)][self.plan.sizes.index(to)]
    }

    fn draw_arrival_us(&mut self, from: usize, to: usize) -> u64 {
        let plan = &self.plan.net;
        let route = &mut self.net.routes[from][to];
        let mut us = route.base_us + route.rng.between(0, plan.jitter_us);
        if route.rng.chance(plan.slow_ppm) {
            us += route.rng.between(0, plan.slow_us);
        }
        now_us() + us.max(1)
    }

    /// Takes all packets sent since the last call, and schedules, loses or duplicates each.
    pub(super) fn send_outbox(&mut self) {
        OUTBOX.take().into_iter().for_each(|sent| self.send(sent));
    }

    fn send(&mut self, packet: Packet) {
        let from = packet.sender();
        let to = packet.receiver();
        if packet.is_dial() {
            self.net.links.retain(|link| !link.is_closed());
            self.net.links.push(packet.link.clone());
            if self.is_silent(from, to) {
                self.start_idle_timeout(from, Some(to));
            }
        }
        self.net.counters.messages += u64::from(packet.is_data());
        let at_us = self.draw_arrival_us(from, to);
        let is_node = |host: usize| matches!(self.hosts[host].who, Some(Proc::Segd(_)));
        let is_peer_data = packet.is_data() && is_node(from) && is_node(to);
        let plan = &self.plan.net;
        let rng = &mut self.net.routes[from][to].rng;
        if is_peer_data && rng.chance(plan.break_ppm) {
            self.break_link(&packet.link);
        } else if !is_peer_data || plan.ordered {
            self.deliver_at(packet.keep_order(at_us), packet);
        } else if rng.chance(plan.loss_ppm) {
            self.net.counters.lost += 1;
        } else {
            // Writes may overtake each other, but the end of their stream overtakes none.
            packet.keep_order(at_us);
            if rng.chance(plan.dup_ppm) {
                let again_us = at_us + rng.between(0, 50_000);
                self.net.counters.duplicated += 1;
                self.deliver_at(again_us, packet.clone());
            }
            self.deliver_at(at_us, packet);
        }
    }

    fn deliver_at(&mut self, at_us: u64, packet: Packet) {
        self.schedule(at_us, |Cluster { net, .. }| {
            let route = &mut net.routes[packet.sender()][packet.receiver()];
            if route.cuts == 0 {
                return packet.deliver();
            }
            net.counters.stalled += 1;
            route.stalled.push(packet);
        });
    }

    /// Loses the packets in flight. Each side notices the break one network delay later.
    fn break_link(&mut self, link: &Arc<Link>) {
        link.sever();
        for (side, link) in [(0, link.clone()), (1, link.clone())] {
            let at_us = self.draw_arrival_us(link.hosts[1 - side], link.hosts[side]);
            self.schedule(at_us, move |_| link.reset(side));
        }
    }

    /// Returns the open connections of `host`, each with the host at its other side.
    fn links_of(&self, host: usize) -> Vec<(usize, Arc<Link>)> {
        let is_open = |link: &&Arc<Link>| link.hosts.contains(&host) && !link.is_closed();
        let peer = |link: &Link| link.hosts[usize::from(link.hosts[0] == host)];
        let links = self.net.links.iter().filter(is_open);
        links.map(|link| (peer(link), link.clone())).collect()
    }

    fn is_silent(&self, a: usize, b: usize) -> bool {
        let cuts = self.net.routes[a][b].cuts + self.net.routes[b][a].cuts;
        cuts > 0 || self.hosts[a].paused || self.hosts[b].paused
    }

    /// After the idle timeout, breaks the connections between `host` and `peer` (`None`: any host)
    /// that are cut or paused then.
    pub(super) fn start_idle_timeout(&mut self, host: usize, peer: Option<usize>) {
        self.schedule(now_us() + self.plan.net.idle_us, move |cluster| {
            for (other, link) in cluster.links_of(host) {
                if peer.is_none_or(|peer| peer == other) && cluster.is_silent(host, other) {
                    cluster.break_link(&link);
                }
            }
        });
    }
}

/// Returns the address on which `who` listens.
pub fn addr(who: Proc) -> SocketAddr {
    with(|cluster| ([10, 0, 0, cluster.plan.sizes.index(who) as u8], 7000).into())
}

/// Returns the TLS settings that give a process the identity `who`.
pub fn tls(who: Proc) -> TlsPaths {
    let [ca, cert, key] = std::array::from_fn(|_| format!("{who:?}").into());
    TlsPaths::new(ca, cert, key)
}

/// Holds all packets from `from` to `to`, until each `cut` has had its [`uncut`]. Connections
/// between the two break if the cut outlasts the plan's idle timeout.
pub fn cut(from: Proc, to: Proc) {
    with(|cluster| {
        cluster.route(from, to).cuts += 1;
        let sizes = cluster.plan.sizes;
        cluster.start_idle_timeout(sizes.index(from), Some(sizes.index(to)));
    });
}

/// Undoes one [`cut`], if there is any. After the last one, the held packets arrive at once.
pub fn uncut(from: Proc, to: Proc) {
    with(|cluster| {
        let route = cluster.route(from, to);
        route.set_cuts(route.cuts.saturating_sub(1));
    });
}

pub fn is_cut(from: Proc, to: Proc) -> bool {
    with(|cluster| cluster.route(from, to).cuts > 0)
}

/// Breaks each connection of `who` for whose other side `breaks` returns true.
pub fn break_connections(who: Proc, mut breaks: impl FnMut(Proc) -> bool) {
    for (peer, link) in with(|cluster| cluster.links_of(cluster.plan.sizes.index(who))) {
        if with(|cluster| cluster.hosts[peer].who).is_none_or(&mut breaks) {
            with(|cluster| cluster.break_link(&link));
        }
    }
}

/// Ends all cuts, and all random losses, duplicates, breaks and delay spikes.
pub fn heal() {
    with(|cluster| {
        // Reordered writes break about half of all greetings, and each failed pass doubles the rest
        // before the next. QUIC keeps the order within a stream.
        cluster.plan.net.ordered |= cluster.plan.replaces_segments();
        let plan = &mut cluster.plan.net;
        [plan.loss_ppm, plan.dup_ppm, plan.break_ppm, plan.slow_ppm] = [0; 4];
        let routes = cluster.net.routes.iter_mut().flatten();
        routes.for_each(|route| route.set_cuts(0));
    });
}

pub fn counters() -> NetCounters {
    with(|cluster| cluster.net.counters)
}
