//! Takes every ack and delivery of a run. It passes them to the ledgers, and counts them for the
//! timeline and for the loop that is being measured.

use super::ledger::{Delivery, Ledger};
use super::recent_acks::{Encounter, RecentAcks};
use crate::errors::ErrorLog;
use crate::measure::timeline::{Point, Timeline};
use crate::measure::{latency::Latencies, window::Window};
use std::collections::BTreeMap;

const SECOND_US: u64 = 1_000_000;
/// All ranges together keep about this many entries of recent acks.
const RECENT_ENTRIES: usize = 1 << 19;

/// An append that the cluster has acked.
pub struct Acked {
    pub range: u32,
    pub offset: u64,
    pub hash: u32,
    pub bytes: u64,
    pub due_us: u64,
    pub done_us: u64,
}

/// The acks and deliveries of some period.
#[derive(Default)]
pub struct Counts {
    pub acked: u64,
    pub acked_bytes: u64,
    pub failed: u64,
    pub append: Latencies,
    pub tail: Latencies,
}

/// One topic's part of the meter.
pub struct TopicMeter {
    pub name: String,
    pub ledger: Ledger,
    /// The recent acks, by the index of their range.
    pub recent: BTreeMap<u32, RecentAcks>,
}

pub struct Meter {
    pub topics: Vec<TopicMeter>,
    recent_capacity: usize,
    /// The consumers and groups that read each record during the load.
    readers: u64,
    pub acked: u64,
    /// The deliveries of records that their reader had not had before.
    pub read: u64,
    pub errors: ErrorLog,
    /// The acks in this window give the throughput. Latencies count from its start on.
    pub window: Window,
    pub measured: Counts,
    /// The records that the cluster acked after the window.
    pub overdue: u64,
    /// The end of the timeline's current second. It is `None` while the timeline stands still.
    second_ends_us: Option<u64>,
    second: Counts,
    pub timeline: Timeline,
    /// The seconds that no progress line has shown yet.
    pub unprinted: Point,
}

impl Meter {
    /// `ranges` counts the ranges of all `topics`.
    pub fn new(topics: Vec<TopicMeter>, ranges: usize, readers: u32) -> Self {
        Meter {
            topics,
            recent_capacity: (RECENT_ENTRIES / ranges.max(1)).clamp(256, 1 << 15),
            readers: readers.into(),
            acked: 0,
            read: 0,
            errors: ErrorLog::default(),
            window: Window::default(),
            measured: Counts::default(),
            overdue: 0,
            second_ends_us: None,
            second: Counts::default(),
            timeline: Timeline::default(),
            unprinted: Point::default(),
        }
    }

    pub fn start_timeline(&mut self, now_us: u64) {
        self.second_ends_us = Some(now_us + SECOND_US);
    }

    /// Ends the timeline with its last whole second.
    pub fn stop_timeline(&mut self, now_us: u64) {
        self.advance(now_us);
        self.second_ends_us = None;
    }

    /// Adds the seconds that have ended to the timeline.
    pub fn advance(&mut self, now_us: u64) {
        while let Some(end_us) = self.second_ends_us.filter(|us| *us <= now_us) {
            let tail = self.second.tail.take();
            let point = Point {
                seconds: 1,
                acked: std::mem::take(&mut self.second.acked),
                acked_bytes: std::mem::take(&mut self.second.acked_bytes),
                failed: std::mem::take(&mut self.second.failed),
                read: tail.count(),
                backlog: self.backlog(),
                append: self.second.append.take().coarse(),
                tail: tail.coarse(),
            };
            self.unprinted.extend(&point);
            self.timeline.push(point);
            self.second_ends_us = Some(end_us + SECOND_US);
        }
    }

    /// Returns the acked records that are unread, summed over consumers and groups.
    pub fn backlog(&self) -> u64 {
        (self.acked * self.readers).saturating_sub(self.read)
    }

    pub fn on_ack(&mut self, topic: usize, ack: &Acked) {
        self.advance(ack.done_us);
        let topic = &mut self.topics[topic];
        topic.ledger.on_ack(ack.range, ack.offset, ack.hash);
        let recent = topic.recent.entry(ack.range).or_default();
        recent.add(ack.offset, ack.due_us, ack.done_us, self.recent_capacity);
        let latency_us = ack.done_us.saturating_sub(ack.due_us);
        self.acked += 1;
        self.second.acked += 1;
        self.second.acked_bytes += ack.bytes;
        self.second.append.record(latency_us);
        if ack.done_us < self.window.start_us {
            return;
        }
        self.measured.append.record(latency_us);
        if ack.done_us < self.window.end_us {
            self.measured.acked += 1;
            self.measured.acked_bytes += ack.bytes;
        } else {
            self.overdue += 1;
        }
    }

    /// Counts a failed append. Its wait is a latency too, or an outage would look like calm.
    pub fn on_failure(&mut self, due_us: u64, done_us: u64) {
        self.advance(done_us);
        let is_measured = done_us >= self.window.start_us;
        let measured = is_measured.then_some(&mut self.measured);
        for counts in measured.into_iter().chain([&mut self.second]) {
            counts.failed += 1;
            counts.append.record(done_us.saturating_sub(due_us));
        }
    }

    pub fn on_delivery(&mut self, topic: usize, reader: usize, delivery: Delivery, now_us: u64) {
        self.advance(now_us);
        let TopicMeter { name, ledger, .. } = &mut self.topics[topic];
        match ledger.on_delivery(reader, delivery) {
            Ok(None) => {}
            Ok(Some(record)) => {
                let latency_us = now_us.saturating_sub(record.due_us);
                self.read += 1;
                self.second.tail.record(latency_us);
                if now_us >= self.window.start_us {
                    self.measured.tail.record(latency_us);
                }
            }
            Err(error) => {
                let Delivery { range, offset, .. } = delivery;
                let place = format!("topic {name}, range {range}, offset {offset}");
                self.errors.add(format!("{place}: {error}"));
            }
        }
    }

    /// Returns how many offsets the readers must still pass to have every acked record.
    pub fn unread_offsets(&self) -> u64 {
        let topics = self.topics.iter();
        topics.map(|topic| topic.ledger.unread_offsets()).sum()
    }

    /// Returns what the load saw of the roll at the offset `boundary`.
    pub fn encounter(&self, topic: usize, range: u32, boundary: u64) -> Option<Encounter> {
        self.topics[topic].recent.get(&range)?.around(boundary)
    }
}
