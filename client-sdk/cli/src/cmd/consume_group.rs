//! `seam consume --group`: a group member that commits records only after it has printed them.

use super::consume::Consume;
use super::record_view::print;
use crate::interrupt::Signals;
use crate::output::Out;
use anyhow::Result;
use futures::FutureExt;
use seamlog::{Client, CommitError, GroupConsumer, Offset};
use std::time::{Duration, Instant};

/// A busy member commits after this number of records or after `COMMIT_EVERY`, whichever is first.
const COMMIT_RECORDS: u64 = 1_000;
const COMMIT_EVERY: Duration = Duration::from_millis(500);
/// How often an idle member without `--follow` checks whether it has reached the end.
const END_POLL: Duration = Duration::from_millis(50);

/// Joins `group` and prints the records of the ranges assigned to this member, until `--count`, a
/// signal or, without `--follow`, the ends that they had at the start. Commits as it goes and at
/// the end, and then leaves the group.
pub async fn run(client: &Client, group: &str, asked: &Consume, out: &mut Out) -> Result<()> {
    let builder = client.consumer(&asked.topic).group(group);
    let mut builder = builder
        .from(asked.from.resolve(client).await)
        .auto_commit(None);
    if let Some(timeout) = asked.session_timeout {
        builder = builder.session_timeout(timeout);
    }
    let label = format!("seam consume, pid {}", std::process::id());
    let mut consumer = builder.label(label).build().await?;
    let mut ends = Vec::new();
    if !asked.follow {
        for range in client.admin().describe_topic(&asked.topic).await?.ranges {
            ends.push(client.offsets(&asked.topic, range.index).await?.latest);
        }
    }
    let mut signals = Signals::watch()?;
    let (mut printed, mut committed, mut committed_at) = (0, 0, Instant::now());
    while asked.count.is_none_or(|count| printed < count) {
        let next = match consumer.next().now_or_never() {
            Some(next) => next,
            None => {
                // No record is ready, so commit before waiting.
                commit(&mut consumer, printed - committed, out).await?;
                (committed, committed_at) = (printed, Instant::now());
                if !asked.follow && at_end(&consumer, &ends) {
                    if printed == 0 && !out.is_json() {
                        eprintln!("seam: 0 records: {group} has read all; --follow waits for more");
                    }
                    break;
                }
                tokio::select! {
                    biased;
                    _ = signals.next() => break,
                    next = consumer.next() => next,
                    () = tokio::time::sleep(END_POLL), if !asked.follow => continue,
                }
            }
        };
        let Some(record) = next else { break };
        printed += print(record, asked.follow, out)?;
        if printed - committed >= COMMIT_RECORDS || committed_at.elapsed() >= COMMIT_EVERY {
            commit(&mut consumer, printed - committed, out).await?;
            (committed, committed_at) = (printed, Instant::now());
            if signals.next().now_or_never().is_some() {
                break;
            }
        }
    }
    commit(&mut consumer, printed - committed, out).await?;
    Ok(consumer.close().await?)
}

/// Flushes the output, and commits if there are `uncommitted` records. A commit that was fenced or
/// went unanswered only causes a warning: at worst another member prints the records again.
async fn commit(consumer: &mut GroupConsumer, uncommitted: u64, out: &mut Out) -> Result<()> {
    out.flush()?;
    if uncommitted > 0
        && let Err(error) = consumer.commit().await
    {
        let (CommitError::Fenced { .. } | CommitError::Unknown { .. }) = error else {
            return Err(error.into());
        };
        eprintln!("seam: {error}");
    }
    Ok(())
}

/// Returns whether the member owns all ranges assigned to it and has read each up to its entry in
/// `ends`, which is indexed by range.
fn at_end(consumer: &GroupConsumer, ends: &[Offset]) -> bool {
    let assignment = consumer.assignment();
    let read = |(range, next): (&u32, &Option<Offset>)| *next >= Some(ends[*range as usize]);
    assignment.joined && assignment.waiting == 0 && assignment.ranges.iter().all(read)
}
