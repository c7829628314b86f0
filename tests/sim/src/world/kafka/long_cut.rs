//! One cut of many seconds in a cluster that has settled, and the checks of who leads (ADR 86).
//!
//! The other faults end before a router would withdraw. The idempotent producer runs this one,
//! while the members and the SDK's consumers go on.

use super::GROUP;
use super::client::{KafkaClient, leaders_in};
use super::producer::Producer;
use crate::host;
use crate::world::coverage::Situation;
use crate::world::plan::Plan;
use crate::world::process::{Proc, index_of};
use crate::world::rng::Rng;
use crate::world::trace::trace;
use crate::world::{MS, plan, world};
use serde::{Deserialize, Serialize};

/// Clients must have left a router this long after it was cut off.
const LIMIT_US: u64 = 10_000 * MS;
/// A router that withdraws or drops another does so within this time.
const STEADY_US: u64 = 7_000 * MS;
const POLL_US: u64 = 150 * MS;

/// "The leader" is the router that leads the producer's partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LongCut {
    LeaderFromNodes,
    LeaderFromMetad,
    LeaderFromAll,
    LeaderFromRouters,
    RoutersFromMetad,
    /// The nodes of the partition's head lose all other services.
    HeadFromAll,
}

pub fn draw(plan: &mut Plan, rng: &mut Rng) {
    use LongCut::*;
    let cut = rng.pick(&[
        LeaderFromNodes,
        LeaderFromMetad,
        LeaderFromAll,
        LeaderFromRouters,
        RoutersFromMetad,
        HeadFromAll,
    ]);
    // An operator would give the records of a dead partition up.
    let fits = cut != HeadFromAll || (plan.operator_us.is_none() && plan.episodes.is_empty());
    if fits && plan.upgrade_at_us.is_none() && rng.percent(30) {
        plan.kafka
            .as_mut()
            .expect("the plan has Kafka clients")
            .long_cut = Some(cut);
        plan.settle_us += 3 * LIMIT_US;
    }
}

/// What one router tells its clients.
#[derive(Clone, Debug, PartialEq)]
struct View {
    brokers: usize,
    leaders: Vec<Option<Proc>>,
    coordinator: Proc,
}

pub async fn run(producer: &mut Producer, cut: LongCut) {
    let sizes = plan().sizes;
    let partition = producer.partition as usize;
    let all = |kind: fn(u8) -> Proc, count| Vec::from_iter((0..count).map(kind));
    let routers = all(Proc::Router, sizes.routers);
    let metads = all(Proc::Metad, sizes.metads);
    let asker = &mut KafkaClient::new(producer.client.who);
    let is_whole = |it: &View| it.brokers == routers.len() && !it.leaders.contains(&None);
    let agree = |views: &[View]| views.iter().all(|it| *it == views[0] && is_whole(it));
    until_in_sync(asker).await;
    let before = expect(asker, host::now_us(), "disagree after the faults", &agree).await;
    let leader = before[0].leaders[partition].expect("the view is whole");
    producer.client.forget_leaders();
    producer.produce_one().await;

    let (from, to) = match cut {
        LongCut::LeaderFromNodes => (vec![leader], all(Proc::Segd, sizes.segds)),
        LongCut::LeaderFromMetad => (vec![leader], metads),
        LongCut::LeaderFromAll => (vec![leader], sizes.servers()),
        LongCut::LeaderFromRouters => (vec![leader], routers.clone()),
        LongCut::RoutersFromMetad => (routers.clone(), metads),
        LongCut::HeadFromAll => (nodes_at_head(partition), sizes.servers()),
    };
    world(|world| trace!(world, "a long cut begins: {cut:?}, of {from:?}"));
    let began = host::now_us();
    each_route(&from, &to, host::cut);
    let nobody_is_better =
        routers.len() == 1 || matches!(cut, LongCut::LeaderFromRouters | LongCut::RoutersFromMetad);
    if cut == LongCut::HeadFromAll {
        let is_dead = |views: &[View]| views.iter().all(|it| it.leaders[partition].is_none());
        expect(asker, began, "lead a dead partition", &is_dead).await;
        world(|world| world.reached(Situation::KafkaDeadPartition, true));
    } else if nobody_is_better {
        // A link that breaks at once may end before metad has relayed a check-in.
        host::sleep_us(2_500 * MS).await;
        while host::now_us() < began + STEADY_US {
            let is_closed = producer.client.is_closed_within(leader, POLL_US).await;
            assert!(
                !is_closed,
                "leaders: {leader:?} sends a client away at {cut:?}"
            );
            let now = views(asker).await;
            assert!(
                now.as_ref() == Some(&before),
                "leaders: {cut:?} turns {before:?} into {now:?}"
            );
        }
        world(|world| world.reached(Situation::KafkaLeadersStay, true));
    } else {
        let is_closed = producer.client.is_closed_within(leader, LIMIT_US).await;
        assert!(is_closed, "leaders: {leader:?} keeps its client at {cut:?}");
        let names = |it: &View| it.coordinator == leader || it.leaders.contains(&Some(leader));
        expect(asker, began, "name one that is cut off", &|all| {
            !all.iter().any(names)
        })
        .await;
        producer.produce_one().await;
        assert!(
            host::now_us() < began + LIMIT_US,
            "leaders: the first ack after {cut:?} is late"
        );
        world(|world| world.reached(Situation::KafkaRouterLeft, true));
    }
    each_route(&from, &to, host::uncut);
    expect(
        asker,
        host::now_us(),
        "do not return to their leaders",
        &|all| all == before,
    )
    .await;
    producer.produce_one().await;
}

/// Returns the nodes of the partition's head and of its candidates, to which it may just roll.
fn nodes_at_head(partition: usize) -> Vec<Proc> {
    world(|world| {
        let range = world.ranges()[partition];
        let meta = &world.meta;
        let head = meta.range(range).and_then(|it| it.head);
        let views = head
            .into_iter()
            .chain(meta.candidates(range))
            .filter_map(|id| meta.segment(id));
        let nodes = views.flat_map(|it| it.spec.replicas);
        nodes.map(|id| Proc::Segd(index_of(id))).collect()
    })
}

fn each_route(from: &[Proc], to: &[Proc], change: fn(Proc, Proc)) {
    for &one in from {
        for &other in to.iter().filter(|other| **other != one) {
            change(one, other);
            change(other, one);
        }
    }
}

/// Waits until Metadata shows all the topic's replicas as in sync, which repairs must bring about.
async fn until_in_sync(asker: &mut KafkaClient) {
    loop {
        host::sleep_us(POLL_US).await;
        let Some(answer) = asker.metadata(asker.any_router()).await else {
            continue;
        };
        let config = world(|world| world.config_of(world.ranges()[0]));
        let wanted = usize::from(config.expect("the topic exists").replicas);
        let mut partitions = answer.topics[0].partitions.iter();
        if partitions.all(|it| [it.replica_nodes.len(), it.isr_nodes.len()] == [wanted; 2]) {
            return;
        }
    }
}

/// Asks every router. Returns `None` if one does not answer.
async fn views(asker: &mut KafkaClient) -> Option<Vec<View>> {
    let mut views = Vec::new();
    for router in (0..plan().sizes.routers).map(Proc::Router) {
        let answer = asker.metadata(router).await?;
        views.push(View {
            brokers: answer.brokers.len(),
            leaders: leaders_in(&answer),
            coordinator: asker.coordinator_named_by(router, GROUP).await?,
        });
    }
    Some(views)
}

/// Returns the first views that pass `test`. Panics with `fault` [`LIMIT_US`] after `since_us`.
async fn expect(
    asker: &mut KafkaClient,
    since_us: u64,
    fault: &str,
    test: &(dyn Fn(&[View]) -> bool + Sync),
) -> Vec<View> {
    loop {
        match views(asker).await {
            Some(views) if test(&views) => return views,
            views => assert!(
                host::now_us() < since_us + LIMIT_US,
                "leaders: the routers {fault}: {views:?}"
            ),
        }
        host::sleep_us(POLL_US).await;
    }
}
