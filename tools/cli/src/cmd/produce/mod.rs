//! `seam produce`: writes each line of standard input as one record.
//!
//! A thread reads the lines, the producer takes them as fast as its buffer allows, and a task
//! collects their outcomes in order. After the first failed record or the first Ctrl-C, the command
//! stops reading and waits for the records in flight. A second Ctrl-C ends the wait.

mod args;
mod lines;
mod send;
mod tally;

pub use args::Produce;

use crate::global::Global;
use crate::interrupt::Signals;
use crate::narrator::{Awaited, Flow, narrate};
use crate::output::Out;
use crate::units::count;
use crate::{session, units};
use anyhow::{Result, anyhow, bail, ensure};
use args::Input;
use seamlog::Compression;
use std::pin::pin;
use std::time::{Duration, Instant};
use tally::SharedTally;
use tokio::sync::oneshot;

/// How long a record waits for its ack without `--wait`.
const DEFAULT_WAIT: Duration = Duration::from_secs(60);
/// The most bytes of records without an ack. Growing batches may reserve twice as much.
const BUFFER_BYTES: usize = 32 << 20;

impl Produce {
    /// Writes the input and prints a summary. If a record fails or a signal arrives, it still
    /// prints the summary and then returns an error. Fails before reading if no router answers.
    pub async fn run(mut self, global: &Global, out: &mut Out) -> Result<()> {
        self.input = self
            .input
            .or((global.json && !self.tombstones).then_some(Input::Json));
        ensure!(
            self.input != Some(Input::Json) || self.key_separator.is_none(),
            "records in JSON have their own keys: leave out --key-separator, or add --input lines"
        );
        let client = session::connect(global).await?;
        let wait = global
            .wait
            .unwrap_or(DEFAULT_WAIT)
            .max(Duration::from_secs(1));
        let max_batch_bytes = usize::try_from(self.max_batch_bytes).unwrap_or(usize::MAX);
        let builder = client.producer(&self.topic).trace_share(self.trace_share);
        let mut builder = builder
            .max_batch_bytes(max_batch_bytes)
            .max_buffer_bytes(BUFFER_BYTES)
            .deadline(wait)
            .stop_on_failure(true);
        if let Some(wait) = global.wait {
            builder = builder.disk_full_wait(wait);
        }
        if self.lz4 {
            builder = builder.compression(Compression::Lz4);
        }
        if let Some(range) = self.range {
            builder = builder.range(range);
        }
        let producer = builder.build().await?;
        // Up to here a signal kills the command, which is fine because nothing was sent.
        let mut signals = Signals::watch()?;
        let began = Instant::now();
        let tally = SharedTally::default();
        let (stop, stopped) = oneshot::channel();
        let look = || {
            let tally = tally.lock();
            let awaited = match tally.in_flight() {
                0 => Awaited::Source("lines on standard input"),
                acks => {
                    let why = producer.trouble().unwrap_or("no answer yet".into());
                    Awaited::Cluster(format!(
                        "{}, at most {}: {why}",
                        count(acks, "ack"),
                        units::span(wait)
                    ))
                }
            };
            (tally.records(), awaited)
        };
        let writing = self.write(&producer, &tally, stopped);
        let mut writing = pin!(narrate(Flow::FromStdin, writing, look));
        let interrupted = tokio::select! {
            ended = &mut writing => ended?,
            signal = signals.next() => {
                // Sending fails only if the input has already ended.
                let _ = stop.send(signal);
                if let waiting @ 1.. = tally.lock().in_flight() {
                    eprintln!("seam: waiting for {}; again to quit", count(waiting, "ack"));
                }
                tokio::select! {
                    ended = &mut writing => ended?,
                    again = signals.next() => Some(again),
                }
            }
        };
        let tally = tally.lock();
        tally.show(&self.topic, began.elapsed(), out)?;
        match (interrupted, tally.failure_text()) {
            (Some(signal), _) if tally.in_flight() > 0 => {
                let records = count(tally.in_flight(), "record");
                let doubt = format!("{records} without an ack may or may not have been written");
                return Err(anyhow!(signal).context(doubt));
            }
            (_, Some(failure)) => bail!(failure),
            (Some(signal), None) => bail!(signal),
            (None, None) => {}
        }
        if tally.sent == 0 && !out.is_json() {
            eprintln!("seam: 0 records: standard input was empty");
        }
        Ok(())
    }
}
