//! Aims one fault at new groups, after the cluster has settled. Random faults rarely hit these
//! moments. The operator's process runs the drill, and reaches every server throughout.

use super::client::back_off;
use super::visitor::Visitor;
use crate::host::{self, Seen};
use crate::world::clients::retry;
use crate::world::coverage::Situation;
use crate::world::plan::{FaultMode, Plan};
use crate::world::process::{Proc, index_of};
use crate::world::rng::Rng;
use crate::world::servers::{draw, peers};
use crate::world::{MS, World, maintenance, members, plan, world};
use router_core::forwarder::Effect;
use seamlog::{Client, ClientConfig};
use seamlog_group::topic_of;
use seamlog_wire::meta::SegmentView;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

pub const OPERATOR: Proc = Proc::Client(0);
const GROUP: &str = "drill";
const LIMIT_US: u64 = 180_000 * MS;
/// How long a drill waits for a takeover, which not every cluster has the processes for.
const TAKEOVER: Duration = Duration::from_secs(12);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Drill {
    /// A router loses metad while it deletes a group, and a member joins.
    Deletion,
    /// A coordinator is cut off with the primary of its group's log, and another takes over.
    StaleRead { as_member: bool },
    /// A client asks for the commits of a new group while no router reaches metad.
    NewReader,
    /// The primary of a topic is cut off, and so are the older logs of idle groups on its node.
    IdleGroups,
    /// Clients of both protocols run transactions on a new topic, under random faults.
    Transactions,
    /// Members of the SDK copy a topic in transactions, under random faults.
    Workers,
}

impl Drill {
    pub fn draw(plan: &Plan, mode: FaultMode) -> Option<Drill> {
        let mut rng = Rng::new(plan.seed, 87);
        let drill = match rng.below(20) {
            0..3 => Drill::Deletion,
            3..6 => Drill::StaleRead {
                as_member: rng.percent(50),
            },
            6 => Drill::NewReader,
            7 => Drill::IdleGroups,
            8..14 => Drill::Transactions,
            _ => return None,
        };
        drill.fits(plan, mode).then_some(drill)
    }

    /// Returns whether the cluster of `plan` can run this drill.
    pub fn fits(self, plan: &Plan, mode: FaultMode) -> bool {
        let has_spares = plan.topic.replicas >= 3 && plan.topic.ack_quorum >= 2;
        match self {
            _ if mode == FaultMode::None || plan.delete_after_us.is_some() => false,
            Drill::Deletion | Drill::NewReader => true,
            Drill::StaleRead { .. } => has_spares,
            Drill::IdleGroups => has_spares && plan.sizes.segds <= 4,
            Drill::Transactions | Drill::Workers => has_spares && plan.upgrade_at_us.is_none(),
        }
    }

    pub async fn run(self) {
        let (done, mut is_done) = oneshot::channel();
        maintenance::start(move |client| async move {
            let visitor = Visitor::new(OPERATOR, GROUP);
            match self {
                Drill::Deletion => deletion(visitor).await,
                Drill::StaleRead { as_member } => stale_read(visitor, as_member).await,
                Drill::NewReader => new_reader(visitor).await,
                Drill::IdleGroups => idle_groups(client).await,
                Drill::Transactions => super::transactions::run(client).await,
                Drill::Workers => members::workers::run(client).await,
            }
            done.send(()).expect("the run waits");
        });
        let deadline = host::now_us() + LIMIT_US;
        while is_done.try_recv().is_err() {
            assert!(host::now_us() < deadline, "liveness: {self:?} never ends");
            host::sleep_us(50 * MS).await;
        }
    }
}

impl World {
    pub(in crate::world) fn see_in_drill(&mut self, seen: Seen<'_>) {
        if let Seen::Effect(effect) = seen
            && let Some(Effect::Send { segment, .. }) = effect.downcast_ref()
        {
            self.group.last_append = Some(*segment);
        }
    }
}

pub fn head_of(topic: &str) -> Option<SegmentView> {
    world(|world| {
        let range = world.meta.topic_named(topic)?.ranges[0];
        world.meta.segment(world.meta.range(range)?.head?)
    })
}

async fn until_head(topic: &str) -> SegmentView {
    loop {
        match head_of(topic) {
            Some(head) => return head,
            None => back_off().await,
        }
    }
}

fn routers() -> Vec<Proc> {
    Vec::from_iter((0..plan().sizes.routers).map(Proc::Router))
}

fn metads() -> Vec<Proc> {
    Vec::from_iter((0..plan().sizes.metads).map(Proc::Metad))
}

/// Cuts `some` from the rest of `others`, until the network is healed.
pub fn cut(some: &[Proc], others: &[Proc]) {
    for &a in some {
        for &b in others.iter().filter(|it| !some.contains(it)) {
            host::cut(a, b);
            host::cut(b, a);
        }
    }
}

async fn deletion(mut member: Visitor) {
    let coordinator = member.commit(1, false).await;
    let old = until_head(&topic_of(GROUP)).await.spec;
    let sizes = plan().sizes;
    let routers = routers();
    let other = routers
        .iter()
        .position(|it| *it != coordinator)
        .unwrap_or(0);
    let only = vec![peers(Proc::Router, sizes.routers).remove(other)];
    let config = ClientConfig::new(only, peers(Proc::Metad, sizes.metads), host::tls(OPERATOR));
    let groups = Client::new(config)
        .expect("the settings are valid")
        .groups();
    // A first round takes half a second, so the deletion can come before or after it.
    let (delay_us, cut_us) = draw(OPERATOR, |rng| {
        (
            rng.between(0, 650 * MS),
            rng.between(1_500 * MS, 6_000 * MS),
        )
    });
    world(|world| world.group.last_append = None);
    let delete = async {
        host::sleep_us(delay_us).await;
        let _ = groups.delete(GROUP, false).await;
    };
    let stall = async {
        let until = host::now_us() + 2_000 * MS;
        while host::now_us() < until && world(|world| world.group.last_append != Some(old.id)) {
            host::sleep_us(200).await;
        }
        cut(&[routers[other]], &metads());
        host::sleep_us(cut_us).await;
        host::heal();
        host::sleep_us(2_000 * MS).await;
    };
    tokio::join!(delete, stall, member.commit(2, true));
    let kept = member.committed().await;
    assert!(kept == 2, "deletion: a member's commit of 2 is now {kept}");
    let is_new = until_head(&topic_of(GROUP)).await.spec.range != old.range;
    world(|world| world.reached(Situation::GroupCreatedAgain, is_new));
}

async fn stale_read(mut client: Visitor, as_member: bool) {
    let old = client.commit(1, as_member).await;
    let others = Vec::from_iter(routers().into_iter().filter(|it| *it != old));
    if others.is_empty() {
        return;
    }
    let primary = until_head(&topic_of(GROUP)).await.spec.primary();
    cut(
        &[old, Proc::Segd(index_of(primary))],
        &plan().sizes.servers(),
    );
    let commit = async {
        while !client
            .commit_at(draw(OPERATOR, |rng| rng.pick(&others)), 2)
            .await
        {
            back_off().await;
        }
    };
    if timeout(TAKEOVER, commit).await.is_ok() {
        let found = client.committed_at(old).await;
        assert!(
            found.is_none_or(|it| it == 2),
            "commit: {old:?} returns {found:?} after 2"
        );
        world(|world| world.reached(Situation::OldCoordinatorAsked, true));
    }
}

async fn new_reader(mut reader: Visitor) {
    cut(&routers(), &metads());
    let outage = async {
        host::sleep_us(5_500 * MS).await;
        host::heal();
    };
    let (found, ()) = tokio::join!(reader.committed(), outage);
    assert!(found == -1, "commit: a new group has the commit {found}");
}

async fn idle_groups(operator: Client) {
    const NEWER: &str = "newer";
    let sizes = plan().sizes;
    let mut logs = Vec::new();
    for n in 0..20 * sizes.segds {
        let group = format!("idle-{n}");
        Visitor::new(OPERATOR, &group).commit(1, false).await;
        logs.push(topic_of(&group));
    }
    let admin = operator.operator();
    let config = retry(|| admin.describe_topic(&logs[0])).await.config;
    while head_of(NEWER).is_none() {
        let _ = admin.create_topic(NEWER, config.clone()).await;
        back_off().await;
    }
    let head = until_head(NEWER).await;
    let primary = head.spec.primary();
    let mut idle = Vec::from_iter(logs.iter().filter_map(|log| head_of(log)));
    idle.retain(|it| it.spec.primary() == primary && it.recovery.is_none());
    let has_agent = |old: &SegmentView| {
        world(|world| world.meta.segment(old.spec.id)).is_some_and(|it| it.recovery.is_some())
    };
    cut(&[Proc::Segd(index_of(primary))], &sizes.servers());
    let appointment = async {
        while !has_agent(&head) {
            host::sleep_us(MS).await;
        }
    };
    if timeout(TAKEOVER, appointment).await.is_ok() {
        // Idle logs have 8 of the 16 turns, and each router may be adopting one group.
        let ahead = idle.iter().filter(|it| has_agent(it)).count();
        let most = 8 + usize::from(sizes.routers);
        assert!(ahead <= most, "priority: {ahead} idle groups come first");
        world(|world| world.reached(Situation::IdleGroupsWait, idle.len() > most));
    }
}
