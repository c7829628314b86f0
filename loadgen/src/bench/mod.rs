//! Runs a [`Workload`] on a cluster, for `loadgen bench`.
//!
//! Unlike [`drive`](crate::drive), it keeps no sample of any record, so a run may last for days.
//! The `sender` and the `readers` give each ack and delivery to the `meter`, whose [`ledger`]s
//! check them. `course` runs the `loops`, while `marks` watches the cluster.

mod backlog;
mod busy;
mod course;
pub mod ledger;
mod loops;
mod marks;
mod meter;
mod pacer;
mod readers;
mod recent_acks;
mod search;
mod sender;
mod shared;
mod start_line;
mod topics;

use crate::commands::{CommandError, topic_prefix};
use crate::measure::integrity::Integrity;
use crate::record::HEADER_BYTES;
use crate::report::bench::Bench;
use crate::workload::{Workload, share::Share};
use crate::{clock::RunClock, cluster::ClusterTarget};
use bytes::Bytes;
use ledger::Ledger;
use meter::{Meter, TopicMeter};
use parking_lot::Mutex;
use seam_ops::activity;
use seamlog::Compression;
use seamlog::unstable::TopicConfig;
use shared::Shared;
use std::{ops::Range, sync::Arc, time::Duration};
use topics::Topic;

/// A wait gives up if it sees no progress for the appends' deadline and this time.
const PATIENCE_MARGIN: Duration = Duration::from_secs(5);

/// All that one process needs for its part of a load.
pub struct Settings {
    /// This process's share of the workload, or the whole.
    pub own: Workload,
    /// The name of the run, and this process's share of it.
    pub share: Option<(String, Share)>,
    /// The workload's payloads, at least one.
    pub payloads: Vec<Bytes>,
    /// The settings of new topics.
    pub config: TopicConfig,
    pub write_to_existing: bool,
    pub compression: Compression,
    /// The most clients among which the producers are spread.
    pub clients: usize,
    pub poisson: bool,
    pub seed: u64,
}

impl Settings {
    /// Returns the mean size of a record's value.
    pub fn record_bytes(&self) -> u64 {
        let bytes: usize = self.payloads.iter().map(Bytes::len).sum();
        (HEADER_BYTES + bytes / self.payloads.len()) as u64
    }
}

/// Runs the load. Returns its figures, and the settings of its first topic.
pub async fn run(
    target: &ClusterTarget,
    settings: &Settings,
) -> Result<(Bench, TopicConfig), CommandError> {
    let workload = &settings.own;
    let prefix = topic_prefix() + "-bench";
    let mut names = workload.topic_names.clone();
    if names.is_empty() {
        names.extend((0..workload.topics).map(|topic| format!("{prefix}-{topic}")));
    }
    let topics = topics::prepare(target, &names, &settings.config, settings.write_to_existing);
    let topics = topics.await?;
    let longest = settings.payloads.iter().map(Bytes::len).max();
    topics::require_room(&topics, HEADER_BYTES + longest.unwrap_or(0))?;

    activity::set("waiting for the producers and the readers to start");
    // Random numbers tell this run's records from those of other runs in an existing topic.
    let first_producer = rand::random::<u32>() / 2;
    let producers = first_producer..first_producer + workload.topics * workload.producers;
    let shared = Arc::new(Shared {
        clock: RunClock::start(),
        meter: Mutex::new(meter(workload, &topics, producers)),
        in_flight: 0.into(),
        answered: Default::default(),
        reading: tokio::sync::watch::Sender::new(workload.readers() > 0),
        patience: target.producer.deadline + PATIENCE_MARGIN,
    });
    let sender = sender::Sender::open(target, &shared, settings, &topics, first_producer).await?;
    let mut readers = readers::start(target, &shared, workload, &topics, &prefix).await?;
    let mut ready_sign = None;
    if let Some((run, share)) = &settings.share {
        ready_sign = Some(start_line::wait(target, run, *share, &settings.config).await?);
    }
    activity::clear();

    let origin_us = shared.clock.now_us();
    shared.meter.lock().start_timeline(origin_us);
    let watcher = marks::Watcher::new(target.client.operator(), &shared, &topics, origin_us);
    let loops = loops::Loops {
        shared: Arc::clone(&shared),
        sender: Arc::new(Mutex::new(sender)),
        settings,
        stop: target.stop.subscribe(),
    };
    let mut bench = Bench {
        start_id: ready_sign.as_ref().map(|(_, id)| *id),
        ..Bench::default()
    };
    tokio::select! {
        ended = course::run(&loops, &mut bench) => ended?,
        _ = async { tokio::join!(watcher.follow(), course::print_lines(&shared, &watcher)) } => {}
    }
    bench.interrupted = loops.is_stopped();
    if bench.closed.is_none() && bench.open.is_none() {
        return Err(CommandError::Interrupted);
    }
    shared.meter.lock().stop_timeline(shared.clock.now_us());
    activity::set("asking metad for the last rolls");
    bench.marks = watcher.finish().await;
    if workload.readers() == 0 {
        crate::progress::announce("reading all records back", None);
        shared.reading.send_replace(true);
        shared.await_readers().await;
    }
    activity::set("waiting for the readers to stop");
    readers.shutdown().await;
    // Even `--keep-topics` must not keep it, or the run's name could not serve again.
    if let Some((topic, _)) = ready_sign {
        target.delete_topic(&topic).await;
    }

    let meter = &mut *shared.meter.lock();
    for TopicMeter { ledger, .. } in &meter.topics {
        bench.integrity =
            Integrity::combine(bench.integrity, ledger.integrity(), u64::saturating_add);
        bench.redelivered += ledger.redelivered;
    }
    bench.topics = names;
    bench.ranges = topics.iter().map(|it| it.starts.len() as u64).sum();
    bench.timeline = std::mem::take(&mut meter.timeline);
    bench.errors_seen_by_application = meter.errors.count;
    bench.errors = std::mem::take(&mut meter.errors.messages);
    Ok((bench, topics[0].info.config.clone()))
}

fn meter(workload: &Workload, topics: &[Topic], producers: Range<u32>) -> Meter {
    let checkers = workload.readers().max(1) as usize;
    let meters = topics.iter().map(|topic| TopicMeter {
        name: topic.info.name.clone(),
        ledger: Ledger::new(checkers, producers.clone(), topic.existed),
        recent: Default::default(),
    });
    let ranges = topics.iter().map(|topic| topic.starts.len()).sum();
    Meter::new(meters.collect(), ranges, workload.readers())
}
