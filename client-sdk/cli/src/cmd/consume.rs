//! `seam consume`: prints a topic's records, one per line.

use super::position::{POSITION_HELP, Position, parse_position};
use super::record_view::print;
use super::stdout_pipe::reader_gone;
use crate::args::Global;
use crate::cmd::consume_group;
use crate::narrator::{Awaited, Flow, narrate};
use crate::output::Out;
use crate::session;
use crate::units::parse_duration;
use anyhow::{Result, ensure};
use clap::Args;
use futures::FutureExt;
use seamlog::Client;
use tokio::task::JoinHandle;

/// Print a topic's records, one per line.
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  seam consume events --from earliest                all records
  seam consume events --from latest --follow         new records, as they arrive
  seam consume events --from 5000 --count 10 --json  with offsets, keys and headers
  seam consume events --from -10                     the last ten records of each range
  seam consume events --from 1h                      the records of the last hour
  seam consume events --from 2026-11-29T12:00:00Z    the records since that time
  seam consume events --range 0 | head               the first records of one range
  seam consume events --group billing --follow       as a member of a consumer group

If retention deletes records before they are read, a warning goes to standard error. If no node
has the next record, the command fails; with --follow it warns and waits.")]
pub struct Consume {
    pub topic: String,
    /// Where to start reading.
    #[arg(long, value_name = "WHERE", value_parser = parse_position, allow_hyphen_values = true)]
    #[arg(default_value = "earliest", help = format!("Where to start: {POSITION_HELP}"))]
    pub from: Position,
    /// Stop after this number of records.
    #[arg(long, value_name = "N")]
    pub count: Option<u64>,
    /// Keep waiting for new records. By default the command stops at the topic's current end.
    #[arg(long, short)]
    pub follow: bool,
    /// Read only this range. By default all ranges are read, each in its own order.
    #[arg(long, value_name = "INDEX")]
    pub range: Option<u32>,
    /// Read as a member of this consumer group, and commit the printed records. Each record goes to
    /// one member. --from applies only to ranges without a commit. Ctrl-C commits and exits.
    #[arg(long, short, value_name = "GROUP")]
    pub group: Option<String>,
    /// With --group: the other members take over if this one is silent this long [default: 10s].
    #[arg(long, value_name = "TIME", value_parser = parse_duration, requires = "group")]
    pub session_timeout: Option<std::time::Duration>,
    /// With --group: replace an earlier member of this name at once, such as one that was killed.
    #[arg(long, value_name = "NAME", requires = "group")]
    pub instance: Option<String>,
}

impl Consume {
    /// Prints records until `--count`, an error or, without `--follow`, the end of the topic. Fails
    /// if both `--group` and `--range` are given.
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let conflict = "a group assigns the ranges itself: leave out --range or --group";
        ensure!(self.range.is_none() || self.group.is_none(), conflict);
        let no_start = "a group gets no start from --count 0: leave it out";
        ensure!(self.count != Some(0) || self.group.is_none(), no_start);
        let mut client = session::connect(global).await?;
        if self.follow && self.group.is_some() {
            // Many members may wait on one machine for days, and pings are most of their cost.
            let mut config = client.config().clone();
            let session_ms = self.session_timeout.map_or(10_000, |it| it.as_millis());
            let ping_ms = (session_ms as u64 / 10 * 3).max(1);
            config.router_ping_ms.get_or_insert(ping_ms);
            client = Client::connect(config)?;
        }
        let (lines, mut dial) = (out.lines(), None::<JoinHandle<bool>>);
        let look = || {
            // The call is ready at once while a router answers the connection's pings. Otherwise it
            // dials, and needs a task because others may wait for that dial.
            let client = client.clone();
            let mut call = Box::pin(async move { client.connect_router().await.is_ok() });
            let answer = (&mut call).now_or_never();
            if answer.is_none() && dial.as_ref().is_none_or(JoinHandle::is_finished) {
                dial = Some(tokio::spawn(call));
            }
            let awaited = match &self.group {
                _ if answer != Some(true) => Awaited::Cluster("a router".into()),
                _ if self.follow => Awaited::Source("records"),
                Some(_) => Awaited::Cluster("the group, or the reader of the output".into()),
                None => Awaited::Cluster("the nodes to send records".into()),
            };
            (lines.get(), awaited)
        };
        narrate(Flow::ToStdout, self.read(&client, out), look).await
    }

    async fn read(&self, client: &Client, out: &mut Out) -> Result<()> {
        if let Some(group) = &self.group {
            return consume_group::run(client, group, self, out).await;
        }
        let builder = client.consumer(&self.topic);
        let mut builder = builder
            .from(self.from.resolve(client).await)
            .follow(self.follow);
        if let Some(range) = self.range {
            builder = builder.range(range);
        }
        let mut consumer = builder.build().await?;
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
            let Some(record) = next else { break };
            left -= print(record, self.follow, out)?;
        }
        if left == self.count.unwrap_or(u64::MAX) && left > 0 && !out.is_json() {
            eprintln!("seam: 0 records from there to the end; --follow waits for more");
        }
        out.flush()
    }
}
