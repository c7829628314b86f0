//! Adds a consumer group to a run of `verify`. Its members join and leave all the time.
//!
//! One task polls all members, so no delivery can overtake another on its way into the history.

mod history;

use super::VerifySettings;
use crate::cluster::ClusterTarget;
use crate::commands::CommandError;
use crate::report::{claim::JudgedClaim, contract::RunReport};
use crate::target::{Target, TargetError};
use anyhow::{Context, Result, anyhow, ensure};
use futures::future::{maybe_done, try_join_all, try_join3};
use history::{Delivery, RangeHistory};
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use seamlog::{CommitError, GroupConsumer, Record, unstable::TopicConfig};
use std::cell::{Cell, RefCell};
use std::{pin::pin, time::Duration};
use tokio::time::{Instant, sleep, timeout};

const RANGES: u32 = 4;
/// The group has at most this many running members.
const MEMBERS: u64 = 3;
/// Many faults last longer than this, so they end leases and cause evictions.
const SESSION_TIMEOUT: Duration = Duration::from_secs(3);
/// A member leaves after a random time up to this one.
const STAY_MAX: Duration = Duration::from_secs(10);
const WRITE_INTERVAL: Duration = Duration::from_millis(50);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Returns the name of the group that runs beside the load on `topic`, and of the group's topic.
pub fn name_beside(topic: &str) -> String {
    format!("{topic}-group")
}

/// Runs the group on a topic of its own for as long as `run`, lets it reach the end, and adds its
/// claim to the report. Keeps the group if the claim fails.
pub async fn beside(
    target: &ClusterTarget,
    settings: &VerifySettings,
    run: impl Future<Output = Result<RunReport, CommandError>>,
) -> Result<RunReport, CommandError> {
    let group = GroupLoad {
        target,
        settings,
        name: name_beside(&settings.topic),
        ranges: RefCell::default(),
        joins: Cell::new(0),
        is_ending: Cell::new(false),
    };
    let config = TopicConfig {
        ranges: RANGES,
        segment_bytes: 64 << 10,
        ..settings.topic_config.clone()
    };
    target.create_topic(&group.name, &config).await?;
    let writers = try_join_all((0..RANGES).map(|range| group.write(range)));
    let members = try_join_all((0..MEMBERS).map(|seat| group.join_and_leave(seat)));
    let mut load = pin!(maybe_done(try_join3(writers, members, group.watch())));
    let mut run = pin!(run);
    let mut report = tokio::select! {
        report = &mut run => report?,
        () = &mut load => run.await?,
    };
    group.is_ending.set(true);
    let failure = match timeout(settings.patience, &mut load).await {
        Ok(()) => load.take_output().and_then(Result::err),
        Err(_) => Some(anyhow!("the group does not reach the end")),
    };
    let claim = claim(&*group.ranges.borrow(), group.joins.get(), failure);
    if claim.holds {
        let deleted = target.client.groups().delete(&group.name, true).await;
        deleted.map_err(|error| TargetError(error.to_string()))?;
    }
    report.claims.push(claim);
    Ok(report)
}

/// The claim also fails if no member was replaced or no range moved, because that proves nothing.
fn claim(ranges: &[RangeHistory], joins: u64, failure: Option<anyhow::Error>) -> JudgedClaim {
    let handovers: u64 = ranges.iter().map(|it| it.handovers).sum();
    let acked = Vec::from_iter(ranges.iter().map(|it| it.acked));
    let committed = Vec::from_iter(ranges.iter().map(|it| it.committed));
    let holds = failure.is_none() && committed == acked && joins > MEMBERS && handovers > 0;
    let mut evidence = format!("{committed:?} of {acked:?} acked records delivered and committed");
    evidence.extend(failure.map(|error| format!("; {error:#}")));
    JudgedClaim::new("group_gets_everything", holds, evidence)
        .counting("joins", joins)
        .counting("handovers", handovers)
}

fn value_at(range: u32, offset: u64) -> String {
    format!("{range} {offset:<500}")
}

struct GroupLoad<'a> {
    target: &'a ClusterTarget,
    settings: &'a VerifySettings,
    name: String,
    ranges: RefCell<[RangeHistory; RANGES as usize]>,
    joins: Cell<u64>,
    is_ending: Cell<bool>,
}

impl GroupLoad<'_> {
    fn is_consumed(&self) -> bool {
        self.ranges.borrow().iter().all(RangeHistory::is_consumed)
    }

    /// Appends one record at a time, so each value can name its own offset.
    async fn write(&self, range: u32) -> Result<()> {
        let builder = self.target.next_client().producer(&self.name).range(range);
        let producer = builder.deadline(self.settings.deadline).build().await?;
        let mut next = 0;
        while !self.is_ending.get() {
            let ack = producer.submit(Record::new(value_at(range, next))).await?;
            ensure!(ack.offset.0 == next, "record {next} has got {ack:?}");
            next += 1;
            self.ranges.borrow_mut()[range as usize].acked = next;
            sleep(WRITE_INTERVAL).await;
        }
        self.ranges.borrow_mut()[range as usize].is_complete = true;
        Ok(())
    }

    /// Runs one member after the other. Each closes its consumer, which a fault may leave unheard.
    async fn join_and_leave(&self, seat: u64) -> Result<()> {
        let mut random = SmallRng::seed_from_u64(self.settings.seed ^ seat);
        while !self.is_consumed() {
            sleep(random.random_range(Duration::ZERO..POLL_INTERVAL * 2)).await;
            let stay = random.random_range(Duration::ZERO..STAY_MAX);
            let builder = self.target.next_client().consumer(&self.name);
            let builder = builder.group(&self.name).session_timeout(SESSION_TIMEOUT);
            let mut member = match builder.commit_timeout(SESSION_TIMEOUT).build().await {
                Err(error) if error.is_retryable() => continue,
                member => member.context("joining")?,
            };
            self.joins.set(self.joins.get() + 1);
            self.consume(&mut member, self.joins.get(), stay).await?;
            match member.close().await {
                Ok(()) | Err(CommitError::Fenced { .. } | CommitError::Unknown { .. }) => {}
                Err(error) => return Err(error).context("leaving"),
            }
        }
        Ok(())
    }

    async fn consume(&self, member: &mut GroupConsumer, join: u64, stay: Duration) -> Result<()> {
        let leave_at = Instant::now() + stay;
        while Instant::now() < leave_at && !self.is_consumed() {
            let record = match timeout(POLL_INTERVAL, member.next()).await {
                Ok(Some(Err(error))) if error.is_passing() => continue,
                Ok(next) => next.context("a member has ended")??,
                Err(_) => continue,
            };
            let (range, offset) = (record.range, record.offset.0);
            let is_intact = record.value.is_some_and(|it| it == value_at(range, offset));
            ensure!(is_intact, "range {range} has another record at {offset}");
            let token = member.fencing_token(&self.name, range);
            let delivery = Delivery {
                member: join,
                fencing_token: token.context("a member has got a record of a foreign range")?,
                offset,
            };
            let history = &mut self.ranges.borrow_mut()[range as usize];
            let before = history.clone();
            let noted = history.deliver(delivery);
            noted
                .map_err(|it| anyhow!("{it:?} in range {range}: {delivery:?} after {before:?}"))?;
        }
        Ok(())
    }

    /// Notes the group's commits until they reach the end. A fault may leave a request unanswered.
    async fn watch(&self) -> Result<()> {
        while !self.is_consumed() {
            sleep(POLL_INTERVAL).await;
            let Ok(group) = self.target.client.groups().describe(&self.name).await else {
                continue;
            };
            for range in group.topics.iter().flat_map(|topic| &topic.ranges) {
                let history = &mut self.ranges.borrow_mut()[range.range as usize];
                let noted = history.commit(range.committed.unwrap_or_default().0);
                noted.map_err(|it| anyhow!("{it:?} in {range:?} after {history:?}"))?;
            }
        }
        Ok(())
    }
}

#[test]
fn a_breach_a_lag_or_a_group_that_never_changed_fails_the_claim() {
    let holds = |joins, handovers, committed, failure| {
        let mut range = RangeHistory::default();
        (range.acked, range.committed, range.handovers) = (9, committed, handovers);
        claim(&[range], joins, failure).holds
    };
    assert!(holds(4, 1, 9, None));
    assert!(!holds(4, 1, 9, Some(anyhow!("a breach"))));
    assert!(!holds(4, 1, 8, None) && !holds(4, 0, 9, None) && !holds(3, 1, 9, None));
}
