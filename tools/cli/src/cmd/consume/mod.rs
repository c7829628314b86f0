//! `seam consume`: prints a topic's records, one per line.

mod args;
mod group;
mod group_end;
mod peek;

pub use args::Consume;

use super::record_view::print;
use super::stdout_pipe::reader_gone;
use crate::global::Global;
use crate::narrator::{Awaited, Flow, narrate};
use crate::output::Out;
use crate::session;
use anyhow::{Result, ensure};
use futures::FutureExt;
use seamlog::{Client, ConsumerBuilder, Isolation};
use tokio::task::JoinHandle;

impl Consume {
    /// Prints records until `--count`, an error or, without `--follow`, the end of the topic. Fails
    /// if a member of a group is given `--range`.
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let joins = self.group.is_some() && !self.peek;
        let conflict = "a group assigns the ranges itself: leave out --range or --group";
        ensure!(self.range.is_none() || !joins, conflict);
        let no_start = "a group gets no start from --count 0: leave it out";
        ensure!(self.count != Some(0) || !joins, no_start);
        let mut client = session::connect(global).await?;
        if self.follow && joins {
            // Many members may wait on one machine for days, and pings are most of their cost.
            let mut config = client.config().clone();
            let session_ms = self.session_timeout.map_or(10_000, |it| it.as_millis());
            let ping_ms = (session_ms as u64 / 10 * 3).max(1);
            config.router_ping_ms.get_or_insert(ping_ms);
            client = Client::new(config)?;
        }
        let lines = out.lines();
        let mut dial = None::<JoinHandle<bool>>;
        let look = || {
            // The call is ready at once while a router answers the connection's pings. Otherwise it
            // dials, and needs a task because others may wait for that dial.
            let client = client.clone();
            let mut call = Box::pin(async move { client.connect_router().await.is_ok() });
            let answer = (&mut call).now_or_never();
            if answer.is_none() && dial.as_ref().is_none_or(JoinHandle::is_finished) {
                dial = Some(tokio::spawn(call));
            }
            let awaited = match joins {
                _ if answer != Some(true) => Awaited::Cluster("a router".into()),
                _ if self.follow => Awaited::Source("records"),
                true => Awaited::Cluster("the group, or the reader of the output".into()),
                false => Awaited::Cluster("the nodes to send records".into()),
            };
            (lines.get(), awaited)
        };
        narrate(Flow::ToStdout, self.read(&client, out), look).await
    }

    async fn builder(&self, client: &Client) -> ConsumerBuilder {
        let isolation = match self.uncommitted {
            true => Isolation::Uncommitted,
            false => Isolation::Committed,
        };
        let from = self.from.resolve(client).await;
        client.consumer(&self.topic).from(from).isolation(isolation)
    }

    /// Prints a hint if an open transaction ends the output early, and returns whether one does. It
    /// ignores a failed query, because the records are already printed.
    async fn name_open_transactions(&self, client: &Client, ranges: u32) -> bool {
        let ranges =
            (0..ranges).filter(|it| !self.uncommitted && self.range.is_none_or(|only| only == *it));
        let held = seam_ops::ends::held_back(client, &self.topic, ranges).await;
        if let Some((range, offset)) = held {
            eprintln!(
                "seam: range {range} goes on behind an open transaction at offset {offset}; \
                 see `seam txn list`, or add --uncommitted"
            );
        }
        held.is_some()
    }

    async fn read(&self, client: &Client, out: &mut Out) -> Result<()> {
        if let Some(group) = &self.group
            && !self.peek
        {
            return group::run(client, group, self, out).await;
        }
        let mut builder = self.builder(client).await.follow(self.follow);
        if let Some(range) = self.range {
            builder = builder.range(range);
        }
        let mut consumer = builder.build().await?;
        if let Some(group) = &self.group {
            peek::seek_to_commits(client, group, self, &mut consumer).await?;
        }
        let mut left = self.count.unwrap_or(u64::MAX);
        let mut reader_gone = std::pin::pin!(reader_gone());
        while left > 0 {
            let next = match consumer.next().now_or_never() {
                Some(next) => next,
                None => {
                    // No record is ready, so show the buffered ones before waiting.
                    out.flush()?;
                    tokio::select! {
                        next = consumer.next() => next,
                        closed = &mut reader_gone => return Err(closed),
                    }
                }
            };
            let Some(record) = next else {
                out.flush()?;
                self.name_open_transactions(client, consumer.ranges()).await;
                break;
            };
            left -= print(record, self.follow, out)?;
        }
        if left == self.count.unwrap_or(u64::MAX) && left > 0 && !out.is_json() {
            eprintln!("seam: 0 records from there to the end; --follow waits for more");
        }
        out.flush()
    }
}
