//! Counts the outcomes of the records as they arrive, so that a summary is available at any time.

use crate::output::Out;
use crate::units::count;
use anyhow::Result;
use seamlog::{Ack, ErrorCode, SendError, SendHandle};
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::mpsc;

/// A [`Tally`] that the sending loop, the collector task and the signal handler share.
#[derive(Clone, Default)]
pub struct SharedTally(Arc<Mutex<Tally>>);

impl SharedTally {
    pub fn lock(&self) -> MutexGuard<'_, Tally> {
        // The counts are consistent after every update, so poisoning does no harm.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Awaits each handle, which comes with its line number, and counts its outcome. After a
    /// failure it closes the channel but still awaits the queued handles.
    pub async fn collect(self, mut handles: mpsc::Receiver<(u64, SendHandle)>) {
        while let Some((line, handle)) = handles.recv().await {
            let outcome = handle.await;
            let mut written = self.lock();
            written.add(line, outcome);
            if written.first_failure.is_some() {
                handles.close();
            }
        }
    }
}

/// The outcomes of the records so far. Line numbers count from 1.
#[derive(Default)]
pub struct Tally {
    /// The acknowledged records, by range index.
    ranges: BTreeMap<u32, RangeTally>,
    /// Number of records that the producer has accepted.
    pub sent: u64,
    /// Number of accepted records that then failed.
    failed: u64,
    /// The line number and the error of the earliest failure. This may be a line that could
    /// not be read or sent, which `failed` does not count.
    first_failure: Option<(u64, String)>,
    /// The last line that was processed, if a failure stopped the input early.
    pub stopped_at: Option<u64>,
}

/// The acknowledged records of one range.
#[derive(Clone, Serialize)]
struct RangeTally {
    range: u32,
    records: u64,
    first_offset: u64,
    /// Inclusive. Other producers' records may lie between the first and the last offset.
    last_offset: u64,
}

impl Tally {
    fn add(&mut self, line: u64, outcome: Result<Ack, SendError>) {
        let ack = match outcome {
            Ok(ack) => ack,
            Err(error) => {
                self.failed += 1;
                // The SDK rejects an oversized line before sending, so this error means that the
                // router has a lower limit.
                let mut failure = error.to_string();
                if error.code == ErrorCode::BatchTooLarge {
                    failure += "; give a smaller --max-batch-bytes, or split the line";
                } else if error.code == ErrorCode::DeadlineExceeded {
                    failure += "; --wait TIME waits longer";
                }
                self.fail(line, failure);
                return;
            }
        };
        let offset = ack.offset.0;
        let new = RangeTally {
            range: ack.range,
            records: 0,
            first_offset: offset,
            last_offset: offset,
        };
        let span = self.ranges.entry(ack.range).or_insert(new);
        span.records += 1;
        span.first_offset = span.first_offset.min(offset);
        span.last_offset = span.last_offset.max(offset);
    }

    /// Notes that `line` has failed for the reason `why`.
    pub fn fail(&mut self, line: u64, why: String) {
        if self
            .first_failure
            .as_ref()
            .is_none_or(|(first, _)| line < *first)
        {
            self.first_failure = Some((line, why));
        }
    }

    /// Returns the number of acknowledged records.
    pub fn records(&self) -> u64 {
        self.ranges.values().map(|span| span.records).sum()
    }

    /// Returns the number of records that were sent and have no outcome yet.
    pub fn in_flight(&self) -> u64 {
        self.sent - self.records() - self.failed
    }

    /// Returns the error message of the command, or `None` if no record failed.
    pub fn failure_text(&self) -> Option<String> {
        let (first, failure) = self.first_failure.as_ref()?;
        let records = count(self.records(), "record");
        let failed = self.failed.max(1);
        let mut text = format!("{records} written, {failed} failed: line {first}: {failure}");
        if *first > 1 {
            text += "; all lines before it are written";
        }
        if let Some(line) = self.stopped_at {
            text += &format!("; stopped at line {line}: nothing after it was sent");
        }
        Some(text)
    }

    /// Prints one line for each range with acks, or one for all if they are many. As JSON it prints
    /// all counts, with `topic` and with `took`, the duration of the whole write.
    pub fn show(&self, topic: &str, took: Duration, out: &mut Out) -> Result<()> {
        if out.is_json() {
            return out.json(&serde_json::json!({
                "topic": topic, "records": self.records(), "failed": self.failed,
                "unknown": self.in_flight(), "stopped_at_line": self.stopped_at,
                "seconds": took.as_secs_f64(), "ranges": Vec::from_iter(self.ranges.values()),
                "failed_line": self.first_failure.as_ref().map(|(line, _)| line),
                "error": self.first_failure.as_ref().map(|(_, why)| why),
            }));
        }
        if let ranges @ 9.. = self.ranges.len() {
            return out.line(format!("{} records to {ranges} ranges", self.records()));
        }
        for (range, span) in &self.ranges {
            let records = count(span.records, "record");
            let offsets = format!("offsets {} to {}", span.first_offset, span.last_offset);
            out.line(format!("{records} to range {range}, {offsets}"))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seamlog::Offset;
    use seamlog_wire::error::{ErrorCode, WireError};

    /// Returns the tally of one line for each outcome: a range and offset, or an error code.
    fn tally_of(outcomes: &[Result<(u32, u64), ErrorCode>]) -> Tally {
        let mut tally = Tally::default();
        for outcome in outcomes {
            let outcome = outcome.map(|(range, offset)| {
                let mut ack = Ack::default();
                (ack.range, ack.offset) = (range, Offset(offset));
                ack
            });
            let outcome = outcome.map_err(|code| WireError::refused(code, "refused").into());
            tally.sent += 1;
            tally.add(tally.sent, outcome);
        }
        tally
    }

    #[test]
    fn outcomes_are_summed_up_by_range() {
        let mut tally = tally_of(&[(0, 7), (1, 3), (0, 8), (0, 9)].map(Ok));
        tally.sent += 2;
        let span = &tally.ranges[&0];
        assert_eq!(
            (span.records, span.first_offset, span.last_offset),
            (3, 7, 9)
        );
        assert_eq!((tally.ranges[&1].records, tally.in_flight()), (1, 2));
        assert_eq!(tally.failure_text(), None);
    }

    #[test]
    fn the_first_failure_names_its_line_and_the_flag_that_helps() {
        let tally = tally_of(&[ErrorCode::BatchTooLarge, ErrorCode::Unavailable].map(Err));
        let text = tally.failure_text().expect("a failure");
        assert!(text.contains("2 failed: line 1: ") && text.contains("--max-batch-bytes"));
        let tally = tally_of(&[Err(ErrorCode::Unavailable)]);
        assert!(!tally.failure_text().expect("a failure").contains("--max"));
    }

    #[test]
    fn the_failure_says_where_the_input_stopped() {
        let mut tally = tally_of(&[Ok((0, 0))]);
        tally.stopped_at = Some(2);
        for line in [3, 2, 4] {
            tally.fail(line, "too long".to_owned());
        }
        let text = tally.failure_text().expect("a failure");
        assert!(text.starts_with("1 record written, 1 failed: line 2"));
        assert!(text.ends_with("stopped at line 2: nothing after it was sent"));
    }
}
