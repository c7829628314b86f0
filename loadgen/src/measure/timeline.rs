//! The course of a run in steps of time. A long run gets longer steps, so its size is bounded.

use super::distribution::Distribution;
use serde::{Deserialize, Serialize};

const POINTS_MAX: usize = 400;

/// What happened in one step. Field names are JSON keys of the report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Point {
    /// The length of the step. Only the last step may be shorter than the others.
    pub seconds: u64,
    pub acked: u64,
    /// The bytes of the acked values.
    pub acked_bytes: u64,
    /// The appends that ended with an error.
    pub failed: u64,
    /// The deliveries to all consumers and groups.
    pub read: u64,
    /// The acked records that were unread at the step's end, summed over consumers and groups.
    pub backlog: u64,
    /// The times from due to ack or error, with two digits.
    pub append: Distribution,
    /// The times from due to delivery, with two digits.
    pub tail: Distribution,
}

impl Point {
    /// Appends the step that follows this one.
    pub fn extend(&mut self, later: &Point) {
        self.add_records(later);
        self.seconds += later.seconds;
        self.backlog = later.backlog;
    }

    fn add_records(&mut self, other: &Point) {
        self.acked += other.acked;
        self.acked_bytes += other.acked_bytes;
        self.failed += other.failed;
        self.read += other.read;
        self.append.add(&other.append);
        self.tail.add(&other.tail);
    }

    /// Returns one point for consecutive `points`.
    pub fn spanning(points: &[Point]) -> Point {
        let mut sum = Point::default();
        points.iter().for_each(|point| sum.extend(point));
        sum
    }

    /// Converts an amount in this step to a rate.
    pub fn per_s(&self, amount: u64) -> f64 {
        amount as f64 / self.seconds.max(1) as f64
    }
}

/// The steps of a run, from the start of its load.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeline {
    /// The length of a step, which is a power of two.
    pub step_s: u64,
    pub points: Vec<Point>,
}

impl Default for Timeline {
    fn default() -> Self {
        Timeline {
            step_s: 1,
            points: Vec::new(),
        }
    }
}

impl Timeline {
    /// Appends one second.
    pub fn push(&mut self, second: Point) {
        match self.points.last_mut() {
            Some(last) if last.seconds < self.step_s => last.extend(&second),
            _ => self.points.push(second),
        }
        if self.points.len() > POINTS_MAX {
            self.double_step();
        }
    }

    fn double_step(&mut self) {
        self.points = self.points.chunks(2).map(Point::spanning).collect();
        self.step_s *= 2;
    }

    /// Adds the timeline of a load that began at the same time.
    pub fn add(&mut self, mut other: Timeline) {
        while self.step_s < other.step_s {
            self.double_step();
        }
        while other.step_s < self.step_s {
            other.double_step();
        }
        let steps = self.points.len().max(other.points.len());
        self.points.resize(steps, Point::default());
        for (own, theirs) in self.points.iter_mut().zip(&other.points) {
            own.add_records(theirs);
            own.seconds = own.seconds.max(theirs.seconds);
            own.backlog += theirs.backlog;
        }
    }

    pub fn seconds(&self) -> u64 {
        self.points.iter().map(|point| point.seconds).sum()
    }
}

#[test]
fn a_long_timeline_keeps_every_record_in_few_points_and_merges_with_a_short_one() {
    let lasting = |seconds| {
        let mut timeline = Timeline::default();
        for backlog in 1..=seconds {
            timeline.push(Point {
                seconds: 1,
                acked: 10,
                backlog,
                ..Point::default()
            });
        }
        timeline
    };
    let mut both = lasting(64);
    both.add(lasting(10_001));
    assert_eq!((both.step_s, both.points.len()), (32, 313));
    assert_eq!(both.seconds(), 10_001);
    assert_eq!(Point::spanning(&both.points).acked, 100_650);
    let start = both.points[..3].iter();
    let start = Vec::from_iter(start.map(|it| (it.per_s(it.acked), it.backlog)));
    assert_eq!(start, [(20.0, 64), (20.0, 128), (10.0, 96)]);
}
