//! `loadgen replay`: writes a file to a topic, reads it back meanwhile, and compares the bytes.
//!
//! The records contain only the file's bytes, so `seam consume` also returns the file.

use super::{CommandError, topic_prefix};
use crate::cli::{ClusterArgs, TopicArgs};
use crate::report::claim::{self, JudgedClaim};
use crate::report::contract::{Environment, ReplayFigures, RunConfig, RunReport};
use crate::target::{Target, TargetConsumer, TargetError, TargetProducer};
use crate::{clock::RunClock, errors::ErrorLog, progress, rolls::RollLog};
use bytes::Bytes;
use futures::{FutureExt, StreamExt, stream::FuturesUnordered};
use seamlog_wire::units::{bytes_rough, parse_bytes};
use std::time::{Duration, Instant};
use std::{io::Read, ops::Range, path::Path, path::PathBuf};
use tokio::sync::mpsc;

/// The comparison fails if no record is delivered for this long.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// How often the run fetches metad's roll records and prints its progress.
const POLL_PERIOD: Duration = Duration::from_secs(2);
/// The number of records that are read from the file in advance.
const READ_AHEAD: usize = 64;
/// The approximate number of rolls that the default segment size causes.
const DEFAULT_ROLLS: u64 = 16;

const AFTER_HELP: &str = "\
The file is cut into records, written, read back at the same time, and compared byte for byte.
It is streamed, so it may be larger than memory. The records contain only the file's bytes.

Examples:
  loadgen replay access.log --json replay.json
  loadgen replay access.log --json replay.json --topic logs --segment-bytes 4MiB --min-rolls 10";

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct ReplayArgs {
    /// The file to send.
    pub(super) input: PathBuf,
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// The topic to append to; it is created if needed. Nobody else may write to it during the run
    /// [default: a new topic].
    #[arg(long)]
    pub topic: Option<String>,
    /// The segment size of a new topic [default: about a sixteenth of the file, 64 KiB to 64 MiB].
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    segment_bytes: Option<u64>,
    /// The file is cut into records of this size.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes, default_value = "4KiB")]
    record_bytes: u64,
    /// Appends in flight.
    #[arg(long, default_value_t = 256)]
    window: usize,
    /// Also request this many rolls, spread evenly over the file. A small file is written before
    /// its first segment has rolled.
    #[arg(long, value_name = "N", default_value_t = 0)]
    request_rolls: u32,
    /// Fail if the topic rolls fewer times during the run.
    #[arg(long, default_value_t = 0)]
    min_rolls: u64,
    #[command(flatten)]
    pub(super) new_topic: TopicArgs,
}

/// The file's content, one record at a time.
type Chunks = mpsc::Receiver<std::io::Result<Bytes>>;

/// Returns the size of the file. Fails unless it is a regular file that this process may read.
pub(super) fn file_bytes(path: &Path) -> Result<u64, CommandError> {
    let metadata = std::fs::metadata(path).map_err(CommandError::file(path))?;
    if !metadata.is_file() {
        let problem = format!("{} is not a regular file", path.display());
        return Err(CommandError::Arguments(problem));
    }
    std::fs::File::open(path).map_err(CommandError::file(path))?;
    Ok(metadata.len())
}

impl ReplayArgs {
    /// Checks the arguments and returns the size of the file.
    fn input_bytes(&self) -> Result<u64, CommandError> {
        if self.record_bytes == 0 {
            let problem = "--record-bytes must be at least 1".to_owned();
            return Err(CommandError::Arguments(problem));
        }
        file_bytes(&self.input)
    }

    /// Starts reading the file on a blocking thread. The stream ends after the first error.
    fn read_input(&self) -> Result<Chunks, CommandError> {
        let file = std::fs::File::open(&self.input).map_err(CommandError::file(&self.input))?;
        let record_bytes = self.record_bytes;
        let (sender, chunks) = mpsc::channel(READ_AHEAD);
        tokio::task::spawn_blocking(move || {
            loop {
                let mut record = Vec::with_capacity(record_bytes as usize);
                match (&file).take(record_bytes).read_to_end(&mut record) {
                    Ok(0) => return Ok(()),
                    Ok(_) => sender.blocking_send(Ok(record.into()))?,
                    Err(error) => return sender.blocking_send(Err(error)),
                }
            }
        });
        Ok(chunks)
    }
}

/// Running totals of the records sent, or of those received.
#[derive(Default)]
struct Transfer {
    bytes: u64,
    records: u64,
    /// The checksum of all record values so far, joined.
    crc32c: u32,
    errors: ErrorLog,
    /// The position of the first received byte that differs from the file. `None` if all match so
    /// far, and always for the sender.
    first_difference: Option<u64>,
}

impl Transfer {
    fn count(&mut self, value: &[u8]) {
        self.crc32c = crc32c::crc32c_append(self.crc32c, value);
        self.bytes += value.len() as u64;
        self.records += 1;
    }

    /// Receives the record at `offset` and compares it with the next chunk of the file. An error
    /// means that the comparison cannot continue.
    async fn receive(
        &mut self,
        consumer: &mut impl TargetConsumer,
        offset: u64,
        file: &mut Chunks,
    ) -> Result<(), Box<dyn std::error::Error>> {
        let delivery = tokio::time::timeout(DELIVERY_TIMEOUT, consumer.next()).await;
        let delivery = delivery.map_err(|_| format!("no record for {DELIVERY_TIMEOUT:?}"))?;
        let (found, value) = delivery?.ok_or("the tail ended before the file did")?;
        if found != offset {
            self.errors.add(format!("got offset {found}, not {offset}"));
        }
        let chunk = file.recv().await.transpose()?.unwrap_or_default();
        if chunk != value {
            let equal = chunk.iter().zip(&value).take_while(|(a, b)| a == b).count() as u64;
            self.first_difference.get_or_insert(self.bytes + equal);
        }
        self.count(&value);
        Ok(())
    }
}

/// Replays the file, creating the topic if needed. `machine` becomes the report's environment.
pub async fn run(
    target: &impl Target,
    args: &ReplayArgs,
    machine: Environment,
) -> Result<RunReport, CommandError> {
    let clock = RunClock::start();
    let input_bytes = args.input_bytes()?;
    let topic = args.topic.clone().unwrap_or(topic_prefix() + "-replay");
    let share = (input_bytes / (DEFAULT_ROLLS + 1)).clamp(64 << 10, 64 << 20);
    let config = args.new_topic.config(args.segment_bytes.unwrap_or(share));
    let start = if target.topic_exists(&topic).await? {
        target.offsets(&topic).await?.end
    } else {
        target.create_topic(&topic, &config).await?;
        0
    };
    let end = start + input_bytes.div_ceil(args.record_bytes);
    let producer = target.producer(&topic, None).await?;
    let consumer = target.consumer(&topic, start, true).await?;
    let sending = send(
        target,
        &topic,
        &producer,
        args.read_input()?,
        end - start,
        args,
    );
    let receiving = read_back(target, &topic, consumer, start..end, args.read_input()?);
    let started = Instant::now();
    let (mut sent, (received, mut rolls)) = tokio::try_join!(sending, receiving.map(Ok))?;
    let took_s = started.elapsed().as_secs_f64();
    rolls.finish(target, &topic).await?;
    sent.errors.merge(received.errors);
    // The comparison stops at the file's end, so it would miss a doubled last record.
    if let extra @ 1.. = target.offsets(&topic).await?.end.saturating_sub(end) {
        sent.errors
            .add(format!("the topic has {extra} more records than the file"));
    }
    let replay = ReplayFigures {
        topic,
        input_bytes: sent.bytes,
        output_bytes: received.bytes,
        records: received.records,
        rolls: rolls.between(start, end).len() as u64,
        identical: received.first_difference.is_none()
            && (sent.bytes, sent.crc32c) == (received.bytes, received.crc32c),
        first_difference: received.first_difference,
        input_crc32c: format!("{:08x}", sent.crc32c),
        output_crc32c: format!("{:08x}", received.crc32c),
        errors_seen_by_application: sent.errors.count,
        errors: sent.errors.messages,
    };
    let load = RunConfig {
        record_bytes: args.record_bytes,
        producers: 1,
        consumers: 1,
        duration_s: clock.now_us() as f64 / 1e6,
        ..RunConfig::default()
    };
    let mut report = RunReport::new("replay", &config, load, machine);
    report.throughput.records_per_s = received.records as f64 / took_s;
    report.throughput.mib_per_s = received.bytes as f64 / f64::from(1 << 20) / took_s;
    report.claims = claims(&replay, args.min_rolls);
    report.replay = Some(replay);
    Ok(report)
}

/// Appends the whole file, which has `records` records. Sends it in equal parts, and requests a
/// roll during each part but the last.
async fn send(
    target: &impl Target,
    topic: &str,
    producer: &impl TargetProducer,
    mut file: Chunks,
    records: u64,
    args: &ReplayArgs,
) -> Result<Transfer, TargetError> {
    let mut sent = Transfer::default();
    let parts = records.min(u64::from(args.request_rolls) + 1);
    for part in 1..parts {
        // The first record goes ahead of the request, so that no segment stays empty.
        send_until(sent.records + 1, producer, &mut file, 1, &mut sent).await;
        let rest = send_until(
            records * part / parts,
            producer,
            &mut file,
            args.window,
            &mut sent,
        );
        tokio::try_join!(target.roll(topic), rest.map(Ok))?;
    }
    send_until(u64::MAX, producer, &mut file, args.window, &mut sent).await;
    Ok(sent)
}

/// Appends until `sent` counts `records` records or the file ends, with at most `window` appends in
/// flight. Returns when all appends have returned.
async fn send_until(
    records: u64,
    producer: &impl TargetProducer,
    file: &mut Chunks,
    window: usize,
    sent: &mut Transfer,
) {
    let mut in_flight = FuturesUnordered::new();
    loop {
        while in_flight.len() < window.max(1) && sent.records < records {
            match file.recv().await {
                Some(Ok(chunk)) => {
                    sent.count(&chunk);
                    in_flight.push(producer.submit(chunk));
                }
                Some(Err(error)) => sent.errors.add(format!("reading the input: {error}")),
                None => break,
            }
        }
        match in_flight.next().await {
            Some(Ok(_offset)) => {}
            Some(Err(error)) => sent.errors.add(format!("append: {error}")),
            None => return,
        }
    }
}

/// Compares the records at `offsets` with the file, and collects the topic's rolls meanwhile.
async fn read_back(
    target: &impl Target,
    topic: &str,
    mut consumer: impl TargetConsumer,
    offsets: Range<u64>,
    mut file: Chunks,
) -> (Transfer, RollLog) {
    let mut received = Transfer::default();
    let mut rolls = RollLog::default();
    let clock = RunClock::start();
    let mut polled = Instant::now();
    for offset in offsets.clone() {
        if let Err(error) = received.receive(&mut consumer, offset, &mut file).await {
            received.errors.add(format!("at offset {offset}: {error}"));
            break;
        }
        if polled.elapsed() >= POLL_PERIOD {
            polled = Instant::now();
            let left_us = clock.now_us() / received.records * (offsets.end - offset);
            progress::announce(&(bytes_rough(received.bytes) + " compared"), Some(left_us));
            if let Err(error) = rolls.fetch(target, topic).await {
                tracing::warn!(%error, "fetching the rolls failed and will be retried");
            }
        }
    }
    (received, rolls)
}

fn claims(replay: &ReplayFigures, min_rolls: u64) -> Vec<JudgedClaim> {
    let (sent, received) = (replay.input_bytes, replay.output_bytes);
    let comparison = match replay.first_difference {
        None if replay.identical => format!("{} came back unchanged", bytes_rough(received)),
        None => format!("{received} of {sent} bytes came back"),
        Some(at) => format!("first difference at byte {at}"),
    };
    let rolls = format!("{} rolls, {min_rolls} required", replay.rolls);
    vec![
        JudgedClaim::new("identical", replay.identical, comparison),
        JudgedClaim::no_errors(replay.errors_seen_by_application),
        JudgedClaim::new("enough_rolls", replay.rolls >= min_rolls, rolls),
    ]
}

/// Formats a `replay` report for the terminal. Returns an empty text for any other report.
pub fn render(report: &RunReport) -> String {
    let Some(replay) = &report.replay else {
        return String::new();
    };
    let size = bytes_rough(replay.input_bytes);
    let speed = report.throughput.mib_per_s;
    let mut out = format!(
        "{size} in {} records over {} rolls, {speed:.2} MiB/s, CRC-32C in {} out {}\n",
        replay.records, replay.rolls, replay.input_crc32c, replay.output_crc32c
    );
    out.extend(replay.errors.iter().map(|e| format!("  error: {e}\n")));
    out + &claim::render(&report.claims)
}
