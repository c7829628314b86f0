//! Turns lines into records and sends them until the input ends, one fails or a signal arrives.

use super::args::{Input, Produce};
use super::lines::Lines;
use super::tally::SharedTally;
use crate::cmd::record_json::RecordJson;
use crate::interrupt::Interrupted;
use anyhow::{Context, Result};
use bytes::Bytes;
use seamlog::{Producer, Record, SendHandle};
use seamlog_wire::batch::{MAX_RECORD_BYTES, MAX_VALUE_BYTES};
use tokio::sync::{mpsc, oneshot};

/// The most records that may await their outcome. The producer's buffer bounds their bytes.
const OUTCOMES_AHEAD: usize = 1 << 16;

impl Produce {
    /// Sends standard input, closes the producer and waits until all outcomes are counted in
    /// `tally`. Returns the signal if one arrived on `stopped` before the input ended. A failed
    /// record stops the sending and shows only in `tally`.
    pub(super) async fn write(
        &self,
        producer: &Producer,
        tally: &SharedTally,
        stopped: oneshot::Receiver<Interrupted>,
    ) -> Result<Option<Interrupted>> {
        let (handles, outcomes) = mpsc::channel(OUTCOMES_AHEAD);
        let collector = tokio::spawn(tally.clone().collect(outcomes));
        let signal = tokio::select! {
            biased;
            Ok(signal) = stopped => Some(signal),
            () = self.send_lines(producer, tally, handles) => None,
        };
        // The collector reports each failure with its line.
        let _ = producer.close().await;
        collector.await.context("the outcome collector panicked")?;
        Ok(signal)
    }

    /// Sends lines until the input ends or a record fails, and passes each line's number and handle
    /// to `handles`. Cancel safe: the handle of every sent record is passed on.
    async fn send_lines(
        &self,
        producer: &Producer,
        tally: &SharedTally,
        handles: mpsc::Sender<(u64, SendHandle)>,
    ) {
        // JSON takes up to six characters for a byte.
        let max_bytes = if self.input == Some(Input::Json) {
            8 * MAX_RECORD_BYTES
        } else {
            MAX_VALUE_BYTES
        };
        let mut lines = Lines::read(std::io::stdin(), max_bytes);
        let mut number = 0;
        // The collector closes `handles` when a record fails.
        while let Ok(slot) = handles.reserve().await {
            let line = tokio::select! {
                biased;
                line = lines.next() => line.transpose(),
                () = handles.closed() => None,
            };
            let Some(line) = line else { break };
            number += 1;
            let sent = async {
                let (record, range) = self.record(line?)?;
                // Keys must find their own range, because the source may have had another number of
                // ranges.
                anyhow::Ok(
                    match range.filter(|_| record.key.is_none() && self.range.is_none()) {
                        Some(range) => producer.send_to(range % producer.ranges(), record).await?,
                        None => producer.send(record).await?,
                    },
                )
            };
            match sent.await {
                Ok(handle) => {
                    tally.lock().sent = number;
                    slot.send((number, handle));
                }
                Err(error) => {
                    let mut tally = tally.lock();
                    tally.stopped_at = Some(number);
                    // The error may quote megabytes of the line.
                    tally.fail(number, format!("{error:#}").chars().take(500).collect());
                    return;
                }
            }
        }
        tally.lock().stopped_at = handles.is_closed().then_some(number);
    }

    /// Returns the record of `line`, and the range that it was read from, if the line names one.
    fn record(&self, line: Bytes) -> Result<(Record, Option<u32>)> {
        let (range, mut record) = match &self.key_separator {
            _ if self.input == Some(Input::Json) => {
                let remedy = "not a record as JSON (--input lines takes any text)";
                let json: RecordJson = serde_json::from_slice(&line).context(remedy)?;
                (json.range, json.into())
            }
            Some(separator) => {
                let mut parts = line.windows(separator.len());
                let at = parts.position(|part| part == separator.as_bytes());
                let at = at.with_context(|| format!("no key: the line lacks {separator:?}"))?;
                (
                    None,
                    Record::new(line.slice(at + separator.len()..)).key(line.slice(..at)),
                )
            }
            None if self.tombstones => (None, Record::tombstone(line)),
            None => (None, Record::new(line)),
        };
        record.key = self.key.clone().map(Bytes::from).or(record.key);
        for (name, value) in &self.headers {
            record = record.header(name.clone(), value.clone());
        }
        Ok((record, range))
    }
}

#[cfg(test)]
mod tests {
    use crate::args::{Cli, CliCommand};
    use clap::Parser;

    #[test]
    fn the_first_separator_splits_key_and_value() {
        let line = ["seam", "produce", "events", "--key-separator", "\\t"];
        let CliCommand::Produce(produce) = Cli::parse_from(line).command else {
            panic!("expected produce")
        };
        let (record, _) = produce.record("user-7\thello\tyou".into()).expect("a key");
        assert_eq!(record.key, Some("user-7".into()));
        assert_eq!(record.value, Some("hello\tyou".into()));
        let error = produce.record("hello".into()).expect_err("no key");
        assert!(error.to_string().contains("no key"), "{error}");
    }
}
