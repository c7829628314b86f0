//! An operator who wipes, adds and removes metad's members during the load and the other faults.
//! Before each change, the operator waits until all members vote and are up to date.

use crate::plan::MemberChange;
use crate::process::{ADDED, Process};
use anyhow::{Result, ensure};
use seamlog::unstable::{Operator, TopicConfig, TopicInfo};
use seamlog::{Client, ClientConfig};
use std::cell::RefCell;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The address of the operator's host.
pub const OPERATOR: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 4, 2));
/// How long one step may take.
const PATIENCE: Duration = Duration::from_secs(90);
/// The pause between two attempts, and after an order.
const PAUSE: Duration = Duration::from_millis(100);
/// Long enough for two members to elect a leader, if they can.
const ELECTION: Duration = Duration::from_secs(6);
const TOPIC: &str = "missed-by-one";

/// What the simulator must do to a host, which no simulated process can do.
#[derive(Clone, Copy, Debug)]
pub enum HostOrder {
    Kill,
    /// Kills the process and empties its disk.
    Wipe,
    /// Kills the process and empties its newest journal file.
    CutJournal,
    /// Kills the process and copies its disk.
    TakeImage,
    /// Kills the process and puts that copy back.
    RestoreImage,
    /// Starts the process unless it runs.
    Start,
}

thread_local! {
    static ROLLED_BACK: RefCell<Option<u8>> = const { RefCell::new(None) };
    static ORDERS: RefCell<Vec<(Process, HostOrder)>> = const { RefCell::new(Vec::new()) };
}

/// Returns the orders since the last call, oldest first.
pub fn take_orders() -> Vec<(Process, HostOrder)> {
    ORDERS.take()
}

async fn order(member: u8, order: HostOrder) {
    tracing::info!(member, ?order, "the operator acts");
    ORDERS.with_borrow_mut(|orders| orders.push((Process::Metad(member), order)));
    sleep(PAUSE).await;
}

/// Carries out `changes` in order. Fails if one of them does not end with all members voting, if a
/// step outlasts `PATIENCE`, or if a committed topic is gone.
pub async fn operate(config: ClientConfig, changes: Vec<MemberChange>) -> Result<()> {
    let admin = Client::new(config)?.operator();
    let all_vote = async || {
        let members = admin.list_members().await?;
        ensure!(
            members.iter().all(|member| member.state.is_healthy()),
            "{members:?}"
        );
        Ok(())
    };
    // The load creates its topic first.
    sleep(Duration::from_secs(2)).await;
    for change in changes {
        retry(all_vote).await?;
        match change {
            MemberChange::Wipe(member) => {
                order(member, HostOrder::Wipe).await;
                order(member, HostOrder::Start).await;
            }
            MemberChange::WipeBesideStale { blank, stale } => {
                harm_beside_stale(&admin, blank, HostOrder::Wipe, stale).await?
            }
            MemberChange::CutBesideStale { cut, stale } => {
                // Each start begins a new file, so the older ones look like a whole journal.
                order(cut, HostOrder::Kill).await;
                order(cut, HostOrder::Start).await;
                retry(all_vote).await?;
                harm_beside_stale(&admin, cut, HostOrder::CutJournal, stale).await?
            }
            MemberChange::RollBackFollower => {
                let first = admin.list_members().await?.remove(0);
                let member = 1 + u8::from(first.state == seamlog::unstable::MemberState::Leader);
                order(member, HostOrder::TakeImage).await;
                order(member, HostOrder::Start).await;
                admin.create_topic(TOPIC, TopicConfig::default()).await?;
                retry(all_vote).await?;
                ROLLED_BACK.set(Some(member));
                order(member, HostOrder::RestoreImage).await;
                order(member, HostOrder::Start).await;
            }
            MemberChange::Add => {
                let new = ADDED.peer();
                retry(async || Ok(admin.add_member(&new.name, &new.addr).await?)).await?;
            }
            MemberChange::Remove(member) => {
                let name = Process::Metad(member).to_string();
                retry(async || Ok(admin.remove_member(&name).await?)).await?;
            }
        }
        retry(all_vote).await?;
    }
    Ok(())
}

/// Replaces the calling simulated member with a new process, as its `main` would. Panics
/// unless its disk was rolled back.
pub async fn start_again(member: u8) {
    assert_eq!(ROLLED_BACK.take(), Some(member), "a whole log was given up");
    let orders = [HostOrder::Kill, HostOrder::Start].map(|it| (Process::Metad(member), it));
    ORDERS.with_borrow_mut(|all| all.extend(orders));
    std::future::pending().await
}

async fn harm_beside_stale(admin: &Operator, victim: u8, harm: HostOrder, stale: u8) -> Result<()> {
    let third = 1 + 2 + 3 - victim - stale;
    let check = |topics: Vec<TopicInfo>| {
        ensure!(
            topics.iter().any(|topic| topic.name == TOPIC),
            "H8: a committed topic is gone"
        );
        Ok(())
    };
    order(stale, HostOrder::Kill).await;
    retry(async || match admin.describe_topic(TOPIC).await {
        Ok(topic) => Ok(topic),
        Err(_) => Ok(admin.create_topic(TOPIC, TopicConfig::default()).await?),
    })
    .await?;
    order(third, HostOrder::Kill).await;
    order(victim, harm).await;
    order(stale, HostOrder::Start).await;
    order(victim, HostOrder::Start).await;
    // An answer is not wrong in itself: the end of another fault may have started the third member.
    if let Ok(Ok(topics)) = timeout(ELECTION, admin.list_topics()).await {
        check(topics)?;
    }
    order(third, HostOrder::Start).await;
    check(retry(async || Ok(admin.list_topics().await?)).await?)
}

async fn retry<T>(attempt: impl AsyncFn() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match attempt().await {
            Ok(done) => return Ok(done),
            Err(why) => ensure!(
                Instant::now() < deadline,
                "a change of members is stuck: {why}"
            ),
        }
        sleep(PAUSE).await;
    }
}
