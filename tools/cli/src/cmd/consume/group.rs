//! `seam consume --group`: a group member that commits records only after they were shown.
//!
//! A program such as `head` reads more from a pipe than it uses. The last record of each batch
//! therefore enters the pipe alone. A reader that takes it has asked for more after all earlier
//! ones, and only then does the batch count as processed. The command cannot see what happens
//! behind a filter, as in `| jq | head`, so it tells every user of a pipe about `--peek`.

use super::args::Consume;
use super::group_end::GroupEnd;
use crate::cmd::record_view::print;
use crate::cmd::stdout_pipe::{drain, is_pipe, reader_gone};
use crate::interrupt::Signals;
use crate::output::Out;
use anyhow::Result;
use seamlog::{Client, CommitError, ConsumedRecord, GroupConsumer};
use std::time::Duration;

/// A pipe gets its first records one by one, so that `head` gets exactly its lines committed.
const SINGLE_RECORDS: u64 = 1_000;
const BATCH_RECORDS: u64 = 10_000;
const COMMIT_EVERY: Duration = Duration::from_millis(200);
/// How often an idle member without `--follow` checks whether it has reached the end.
const END_POLL: Duration = Duration::from_millis(20);
/// After a signal, the member has this long to leave its group.
const LEAVE_LIMIT: Duration = Duration::from_secs(3);

/// Joins `group` and prints the records of the ranges assigned to this member, until `--count`, a
/// signal or, without `--follow`, the ends that they had at the start. Then leaves the group.
/// A signal is an error, unless the member follows.
pub async fn run(client: &Client, group: &str, asked: &Consume, out: &mut Out) -> Result<()> {
    let builder = asked.builder(client).await.group(group);
    let mut builder = builder.auto_commit(Some(COMMIT_EVERY));
    if let Some(timeout) = asked.session_timeout {
        builder = builder.session_timeout(timeout);
    }
    if let Some(name) = &asked.instance {
        builder = builder.instance(name);
    }
    let label = format!("seam consume, pid {}", std::process::id());
    let mut consumer = builder.label(label).build().await?;
    let mut signals = Signals::watch()?;
    let (interrupt, interrupted) = tokio::sync::oneshot::channel();
    // A full pipe blocks this task, so another task listens for signals.
    tokio::spawn(async move {
        let signal = signals.next().await;
        let _ = interrupt.send(signal);
        tokio::time::sleep(LEAVE_LIMIT).await;
        std::process::exit(signal.exit_status.into())
    });
    tokio::select! {
        biased;
        // Dropping the consumer, as after an error, commits all but the batch that is under way.
        Ok(signal) = interrupted => return asked.follow.then_some(()).ok_or(signal.into()),
        shown = show_all(client, group, asked, &mut consumer, out) => shown?,
    }
    match consumer.close().await {
        Err(moved @ CommitError::Fenced { .. }) => eprintln!("seam: {moved}"),
        closed => closed?,
    }
    Ok(())
}

async fn show_all(
    client: &Client,
    group: &str,
    asked: &Consume,
    consumer: &mut GroupConsumer,
    out: &mut Out,
) -> Result<()> {
    let mut ends = Vec::new();
    if !asked.follow {
        for range in 0..consumer.ranges(&asked.topic)? {
            let found = client.offsets(&asked.topic, range).await?;
            let end = if asked.uncommitted {
                found.latest
            } else {
                found.stable
            };
            ends.push(found.earliest..end);
        }
    }
    let mut end = GroupEnd::new(client, group, &asked.topic, ends);
    let mut printed = 0;
    let count = asked.count.unwrap_or(u64::MAX);
    let mut has_said = false;
    let mut reader_gone = std::pin::pin!(reader_gone());
    while printed < count {
        let max = if printed < SINGLE_RECORDS && is_pipe() {
            1
        } else {
            BATCH_RECORDS
        };
        let next = tokio::select! {
            biased;
            next = consumer.next_batch(max.min(count - printed) as usize) => next,
            () = tokio::time::sleep(END_POLL), if !asked.follow => None,
            closed = &mut reader_gone => return Err(closed),
        };
        match next {
            Some(Ok(batch)) => {
                if printed == 0 && is_pipe() {
                    eprintln!(
                        "seam: the group {group} commits each record when the program after the | \
                         reads it; to look without a commit, add --peek"
                    );
                }
                printed += show(batch, out).await?;
            }
            Some(Err(error)) => printed += print(Err(error), asked.follow, out)?,
            None => {}
        }
        if asked.follow {
            continue;
        }
        match end.unread_elsewhere(consumer).await? {
            None => {}
            Some((0, _)) => {
                let ranges = consumer.ranges(&asked.topic)?;
                let is_early = asked.name_open_transactions(client, ranges).await;
                if printed == 0 && !is_early && !out.is_json() {
                    eprintln!("seam: 0 records: {group} has read all; --follow waits for more");
                }
                break;
            }
            Some((unread, true)) => {
                eprintln!(
                    "seam: {unread} unread records are with other, running members; \
                     see `seam group describe {group}`"
                );
                break;
            }
            Some(_) if has_said => {}
            Some((unread, false)) => {
                has_said = true;
                eprintln!(
                    "seam: {unread} unread records are with other members; \
                     waiting until those answer or their sessions time out"
                );
            }
        }
    }
    Ok(())
}

/// Prints `batch`, waits until the output's reader has taken it, and returns its length.
async fn show(batch: Vec<ConsumedRecord>, out: &mut Out) -> Result<u64> {
    // A signal gets its turn here, even if the next batch is always ready.
    tokio::task::yield_now().await;
    let count = batch.len() as u64;
    for (number, record) in (1..).zip(batch) {
        if number == count {
            drain(out).await?;
        }
        print(Ok(record), false, out)?;
    }
    drain(out).await?;
    Ok(count)
}
