//! Twice a second, finds out which processes this router reaches, and tells metad's leader in a
//! *check-in*. A router that has lost a node or metad *withdraws* from the ranges that another
//! router serves better: it sends their clients there (ADR 86).
//!
//! A check-in also carries the router's load, and the answer has the other routers' loads (ADR 94).
//! It brings metad the pauses of rolls too (ADR 117).

use super::brokers::BrokerList;
use super::nodes::NodeConnections;
use super::peers::Peer;
use super::pings::ping;
use super::state::Cluster;
use router_core::contacts::{Losses, ROUND_MS, SILENT_ROUNDS};
use router_core::withdrawals::Withdrawals;
use seamlog_transport::meta_client::MetaClient;
use seamlog_wire::admin::request::CheckInRouter;
use seamlog_wire::routers::{CheckIn, Contacts, CutFrom, RouterCut, RouterView, Upstream};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

const ROUND: Duration = Duration::from_millis(ROUND_MS);
/// The router reports a process as unreachable after this many rounds. A restart takes fewer.
const CUT_ROUNDS: u32 = 10;
/// The router recomputes the withdrawals after this many rounds, even if no router's losses have
/// changed. A *loss* is a node, or metad, that one router cannot reach while another can.
const REVIEW_ROUNDS: u32 = 4;

/// What the task keeps between its rounds.
#[derive(Default)]
struct Rounds {
    /// The rounds since metad's leader has answered.
    without_metad: u32,
    losses: Losses,
    /// For how many rounds each live process has not answered.
    cuts: BTreeMap<CutFrom, u32>,
    withdrawals: Arc<Withdrawals>,
    /// What `withdrawals` came from: whether this router was isolated, and each router's losses.
    basis: (bool, Vec<(u32, Vec<Upstream>)>),
    since_review: u32,
}

/// Never returns.
pub async fn run(cluster: Arc<Cluster>, metad: MetaClient) {
    let mut rounds = Rounds::default();
    let mut pings = JoinSet::new();
    let mut call = JoinSet::new();
    loop {
        let began = Instant::now();
        sleep(ROUND).await;
        ping_quiet_nodes(&cluster, &mut pings);
        cluster.loads.measure(&cluster.process);
        if let Some(Ok(true)) = call.try_join_next() {
            rounds.without_metad = 0;
        } else if began.elapsed() < 2 * ROUND {
            // In a late round, this router's own load may have held the call up.
            rounds.without_metad = rounds.without_metad.saturating_add(1);
        }
        let check_in = rounds.end_round(&cluster);
        if call.is_empty() {
            call.spawn(send(cluster.clone(), metad.clone(), check_in));
        }
    }
}

/// Gives each idle connection something to acknowledge. The answers do not matter.
fn ping_quiet_nodes(cluster: &Arc<Cluster>, pings: &mut JoinSet<()>) {
    while pings.try_join_next().is_some() {}
    let sets: [fn(&Cluster) -> &NodeConnections; 2] = [|it| &it.nodes, |it| &it.tail_nodes];
    for set in sets {
        for node in set(cluster).end_round() {
            let cluster = cluster.clone();
            pings.spawn(seamlog_work::task(async move {
                let _ = timeout(ROUND, ping(set(&cluster), node)).await;
            }));
        }
    }
}

/// Returns whether metad's leader has answered.
async fn send(cluster: Arc<Cluster>, metad: MetaClient, mut check_in: CheckIn) -> bool {
    let pauses = cluster.pauses.take();
    check_in.pauses.clone_from(&pauses);
    let asked_at = Instant::now();
    match metad.admin(CheckInRouter { check_in }).await {
        Ok(answer) => {
            if let Some(all) = answer.loads {
                cluster.loads.set_others(&cluster.process, all);
            }
            if let Some(list) = &cluster.brokers {
                list.note_relayed(asked_at, answer.routers);
                cluster.metadata.take_page(answer.ranges);
            }
            true
        }
        Err(error) => {
            tracing::debug!(%error, "this router cannot check in with metad");
            cluster.pauses.add(pauses);
            false
        }
    }
}

impl Rounds {
    fn end_round(&mut self, cluster: &Cluster) -> CheckIn {
        let mut check_in = CheckIn {
            router: cluster.process.name.clone(),
            wants_loads: cluster.loads.needs_others(),
            ..CheckIn::default()
        };
        let mut silent = Vec::from_iter(self.lacks_metad().then_some(Upstream::Metad));
        let mut unreached = Vec::new();
        let chains = cluster.metadata.read();
        for node in chains.all_nodes() {
            if cluster.tail_nodes.lacks_bulk(node.id) {
                check_in.bulk_cuts.push(RouterCut {
                    router: check_in.router.clone(),
                    from: CutFrom::Node(node.name.clone()),
                });
            }
            if !cluster.nodes.answers(node.id) || !cluster.tail_nodes.answers(node.id) {
                silent.push(Upstream::Node(node.id));
                unreached.extend(
                    chains
                        .is_alive(node.id)
                        .then(|| CutFrom::Node(node.name.clone())),
                );
            }
        }
        let reaches_nodes = unreached.is_empty() && chains.live_nodes().next().is_some();
        drop(chains);
        let unreached_ports = &cluster.process.metrics.unreached_bulk_ports;
        unreached_ports.set(check_in.bulk_cuts.len() as i64);
        if let Some(list) = &cluster.brokers {
            let peers = list.peers();
            let now = Instant::now();
            check_in.contacts = self.compare(cluster, list, silent, &peers);
            check_in.ranges_from = Some(cluster.metadata.read().next_page());
            for (RouterView { name, .. }, peer) in peers {
                if peer.is_overdue(now) {
                    unreached.extend(peer.is_live(now).then(|| CutFrom::Router(name.clone())));
                    check_in.unheard.push(name);
                } else if peer
                    .contacts
                    .is_some_and(|it| it.lost.contains(&Upstream::Metad))
                {
                    check_in.cuts.push(RouterCut {
                        router: name,
                        from: CutFrom::Metad,
                    });
                }
            }
        }
        check_in.cuts.extend(self.count_cuts(cluster, unreached));
        let has_withdrawn = cluster.process.metrics.withdrawn.get() != 0;
        cluster
            .loads
            .set_takes_clients(reaches_nodes && !has_withdrawn);
        check_in.load = Some(cluster.loads.own(&cluster.process));
        check_in
    }

    fn lacks_metad(&self) -> bool {
        self.without_metad >= SILENT_ROUNDS
    }

    /// Returns a report for each `unreached` process that has been silent for `CUT_ROUNDS` rounds.
    fn count_cuts(&mut self, cluster: &Cluster, unreached: Vec<CutFrom>) -> Vec<RouterCut> {
        let earlier = std::mem::take(&mut self.cuts);
        let mut lasting = Vec::new();
        for from in unreached {
            let rounds = earlier.get(&from).map_or(1, |it| it.saturating_add(1));
            self.cuts.insert(from.clone(), rounds);
            let router = cluster.process.name.clone();
            lasting.extend((rounds >= CUT_ROUNDS).then_some(RouterCut { router, from }));
        }
        cluster
            .process
            .metrics
            .unreached_peers
            .set(lasting.len() as i64);
        lasting
    }

    /// Compares what this router and its `peers` reach, and gives `list` the withdrawals. Returns
    /// what this router does not reach.
    fn compare(
        &mut self,
        cluster: &Cluster,
        list: &BrokerList,
        silent: Vec<Upstream>,
        peers: &[(RouterView, Peer)],
    ) -> Contacts {
        let (own, now) = (list.live().borrow().own().id, Instant::now());
        let live = || peers.iter().filter(|(_, peer)| peer.is_live(now));
        let is_isolated =
            self.lacks_metad() && !peers.is_empty() && live().all(|it| it.1.links == 0);
        // Without metad, a relayed check-in no longer says what its router reaches.
        let current = live().filter(|(_, peer)| peer.links > 0 || !self.lacks_metad());
        let others = Vec::from_iter(current.filter_map(|(_, peer)| peer.contacts.as_ref()));
        let contacts = self.losses.end_round(silent, &others, is_isolated);

        let lost_by = |peer: &Peer| peer.contacts.clone().unwrap_or_default().lost;
        let mut losses = Vec::from_iter(live().map(|(router, peer)| (router.id, lost_by(peer))));
        losses.push((own, contacts.lost.clone()));
        self.since_review += 1;
        let basis = (is_isolated, losses);
        if basis != self.basis || self.since_review >= REVIEW_ROUNDS {
            let chains = cluster.metadata.read();
            self.withdrawals = Arc::new(if is_isolated {
                let others = Vec::from_iter(peers.iter().map(|(router, _)| router.id));
                Withdrawals::in_isolation(&chains, own, &contacts.lost, &others)
            } else {
                Withdrawals::among(&chains, &basis.1)
            });
            (self.basis, self.since_review) = (basis, 0);
            show_withdrawal(cluster, self.withdrawals.include(own), &contacts.lost);
        }
        list.end_round(contacts.clone(), self.withdrawals.clone());
        contacts
    }
}

/// Sets the gauge, and logs a change.
fn show_withdrawal(cluster: &Cluster, has_withdrawn: bool, lost: &[Upstream]) {
    let before = cluster.process.metrics.withdrawn.set(has_withdrawn.into());
    if has_withdrawn && before == 0 {
        tracing::warn!(
            ?lost,
            "this router sends clients to the others; check its network"
        );
    } else if !has_withdrawn && before != 0 {
        tracing::info!("this router serves all ranges again");
    }
}
