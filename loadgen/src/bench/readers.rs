//! Runs the consumers and the groups of a workload, and gives their records to the meter.

use super::ledger::Delivery;
use super::shared::Shared;
use super::topics::{Topic, in_parallel};
use crate::cluster::{ClusterTarget, failed};
use crate::{record, target::TargetError, workload::Workload};
use seamlog::{ConsumeError, Consumer, GroupConsumer, GroupInfo, Offset, ReadFrom};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

enum Source {
    Consumer(Box<Consumer>),
    Member(Box<GroupConsumer>),
}

/// Starts the readers of all `topics`, and waits until each group has shared out its ranges. A
/// workload without readers gets one consumer, which checks the records afterwards. Dropping the
/// result stops the readers.
pub async fn start(
    target: &ClusterTarget,
    shared: &Arc<Shared>,
    workload: &Workload,
    topics: &[Topic],
    prefix: &str,
) -> Result<JoinSet<()>, TargetError> {
    let mut wanted = Vec::new();
    let mut groups = Vec::new();
    for topic in 0..topics.len() {
        for reader in 0..workload.readers().max(1) {
            if reader < workload.groups {
                let group = format!("{prefix}-{topic}-{reader}");
                target.own_group(&group);
                let members = 0..workload.members;
                wanted.extend(members.map(|_| (topic, reader as usize, Some(group.clone()))));
                groups.push(group);
            } else {
                wanted.push((topic, reader as usize, None));
            }
        }
    }
    let sources = wanted.iter();
    let sources = sources.map(|(topic, _, group)| open(target, &topics[*topic], group.as_deref()));
    let mut tasks = JoinSet::new();
    for (source, (topic, reader, _)) in in_parallel(sources).await?.into_iter().zip(&wanted) {
        tasks.spawn(read(Arc::clone(shared), source, *topic, *reader));
    }
    let settled = |group| await_group(target, group, workload.members, shared.patience);
    in_parallel(groups.iter().map(String::as_str).map(settled)).await?;
    Ok(tasks)
}

async fn open(
    target: &ClusterTarget,
    topic: &Topic,
    group: Option<&str>,
) -> Result<Source, TargetError> {
    let name = &topic.info.name;
    let builder = target.client.consumer(name);
    let opened = async {
        let Some(group) = group else {
            let mut consumer = builder.build().await?;
            for (range, start) in (0..).zip(&topic.starts).filter(|(_, start)| **start > 0) {
                consumer
                    .seek(range, ReadFrom::Offset(Offset(*start)))
                    .await?;
            }
            return Ok::<_, seamlog::Error>(Source::Consumer(Box::new(consumer)));
        };
        let member = builder.from(ReadFrom::Latest).group(group).label("loadgen");
        member.build().await.map(Box::new).map(Source::Member)
    };
    opened.await.map_err(failed("opening a consumer of", name))
}

/// Waits until the group has all its members, and each range has an owner and a start offset.
async fn await_group(
    target: &ClusterTarget,
    group: &str,
    members: u32,
    patience: Duration,
) -> Result<(), TargetError> {
    let is_settled = |info: &GroupInfo| {
        let mut ranges = info.topics.iter().flat_map(|topic| &topic.ranges);
        info.members.len() == members as usize
            && ranges
                .all(|it| it.owner.is_some() && it.moving_to.is_none() && it.committed.is_some())
    };
    let deadline = Instant::now() + patience;
    loop {
        let problem = match target.client.groups().describe(group).await {
            Ok(info) if is_settled(&info) => return Ok(()),
            Ok(_) => format!("its members have not taken their ranges within {patience:?}"),
            Err(error) => error.to_string(),
        };
        if Instant::now() > deadline {
            return Err(TargetError(format!("starting group {group}: {problem}")));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Reads until the source ends with an error.
async fn read(shared: Arc<Shared>, mut source: Source, topic: usize, reader: usize) {
    let mut reading = shared.reading.subscribe();
    // This wait also lets other tasks run, which a reader with a backlog would starve.
    while reading.wait_for(|reads| *reads).await.is_ok() {
        let next = match &mut source {
            Source::Consumer(consumer) => consumer.next().await,
            Source::Member(member) => member.next().await,
        };
        let now_us = shared.clock.now_us();
        match next {
            None => return,
            Some(Ok(found)) => {
                let value = found.value.unwrap_or_default();
                let with_key = |mut header: record::RecordHeader| {
                    header.hash = record::hash_with_key(header.hash, found.key.as_deref());
                    header
                };
                let delivery = Delivery {
                    range: found.range,
                    offset: found.offset.0,
                    term: match &source {
                        Source::Consumer(_) => None,
                        Source::Member(member) => member.fencing_token(&found.topic, found.range),
                    },
                    record: record::decode(&value).map(with_key),
                };
                let mut meter = shared.meter.lock();
                meter.on_delivery(topic, reader, delivery, now_us);
            }
            // The reader skips nothing. A record that never comes fails the run at its end.
            Some(Err(
                error @ (ConsumeError::NoCopy { .. }
                | ConsumeError::Group(seamlog::GroupError::NoCopy { .. })),
            )) => tracing::warn!("{error}"),
            Some(Err(error)) => {
                let mut meter = shared.meter.lock();
                let message = format!("reading topic {}: {error}", meter.topics[topic].name);
                meter.errors.add(message);
            }
        }
    }
}
