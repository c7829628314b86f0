//! Turns lines into records and sends them until the input ends, one fails or a signal arrives.

use super::tally::SharedTally;
use super::{Produce, lines};
use crate::interrupt::Interrupted;
use anyhow::{Context, Result, anyhow};
use bytes::Bytes;
use seamlog::{Producer, Record, SendHandle};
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
        let mut lines = lines::read();
        let mut number = 0;
        // The collector closes `handles` when a record fails.
        while let Ok(slot) = handles.reserve().await {
            let line = tokio::select! {
                biased;
                line = lines.recv() => line,
                () = handles.closed() => None,
            };
            let Some(line) = line else { break };
            number += 1;
            let sent = async {
                let line = line.map_err(|error| anyhow!("cannot read standard input: {error}"))?;
                anyhow::Ok(producer.send(self.record(line)?).await?)
            };
            match sent.await {
                Ok(handle) => {
                    tally.lock().sent = number;
                    slot.send((number, handle));
                }
                Err(error) => {
                    let (mut tally, failure) = (tally.lock(), format!("line {number}: {error}"));
                    tally.stopped_at = Some(number);
                    tally.first_failure.get_or_insert(failure);
                    return;
                }
            }
        }
        tally.lock().stopped_at = handles.is_closed().then_some(number);
    }

    fn record(&self, line: Vec<u8>) -> Result<Record> {
        let line = Bytes::from(line);
        let record = match (&self.key_separator, &self.key) {
            (Some(separator), _) => {
                let mut parts = line.windows(separator.len());
                let at = parts.position(|part| part == separator.as_bytes());
                let at = at.with_context(|| format!("no key: the line lacks {separator:?}"))?;
                Record::new(line.slice(at + separator.len()..)).key(line.slice(..at))
            }
            (None, Some(key)) => Record::new(line).key(Bytes::copy_from_slice(key.as_bytes())),
            (None, None) => Record::new(line),
        };
        Ok(self.headers.iter().fold(record, |record, (name, value)| {
            record.header(name.clone(), value.clone())
        }))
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
        let record = produce.record("user-7\thello\tyou".into()).expect("a key");
        assert_eq!(record.key, Some("user-7".into()));
        assert_eq!(record.value, Some("hello\tyou".into()));
        let error = produce.record("hello".into()).expect_err("no key");
        assert!(error.to_string().contains("no key"), "{error}");
    }
}
