//! The raw measurements: one sample for each ack and each delivery, grouped into blocks of load.

use crate::measure::latency::Latencies;
use crate::measure::window::Window;

/// One successful append or one delivery. Times are on the run's clock.
#[derive(Clone, Copy, Debug)]
pub struct Sample {
    /// The time at which the record was scheduled to be sent; in a closed loop, when it was sent.
    pub due_us: u64,
    /// The time of the ack, or of the delivery to the application.
    pub done_us: u64,
    pub offset: u64,
}

impl Sample {
    /// Returns the time from due to done, or 0 if done came first.
    pub fn latency_us(&self) -> u64 {
        self.done_us.saturating_sub(self.due_us)
    }
}

/// The side of the log at which a latency or a silence is measured.
#[derive(Clone, Copy, Debug)]
pub enum Side {
    /// The acks that producers get.
    Append,
    /// The deliveries that consumers get.
    Tail,
}

impl Side {
    pub const BOTH: [Side; 2] = [Side::Append, Side::Tail];

    /// Returns `append` or `tail`, whichever belongs to this side.
    pub fn choose<T>(self, append: T, tail: T) -> T {
        match self {
            Side::Append => append,
            Side::Tail => tail,
        }
    }

    /// Returns `"append"` or `"tail"`.
    pub fn name(self) -> &'static str {
        self.choose("append", "tail")
    }

    /// Returns `"ack"` or `"delivery"`.
    pub fn event(self) -> &'static str {
        self.choose("ack", "delivery")
    }
}

/// The samples of one period of uninterrupted load.
#[derive(Debug, Default)]
pub struct Block {
    /// Records due in this window are measured. It may leave out the start of the block.
    pub span: Window,
    /// All acks of the block, sorted by due time.
    pub appends: Vec<Sample>,
    /// All deliveries of the block to all consumers, sorted by due time.
    pub tails: Vec<Sample>,
}

impl Block {
    /// Returns all samples of one side, also those outside `span`.
    pub fn samples(&self, side: Side) -> &[Sample] {
        side.choose(&self.appends[..], &self.tails[..])
    }

    /// Returns the samples of one side that were due within `span`.
    pub fn measured(&self, side: Side) -> impl Iterator<Item = &Sample> {
        let samples = self.samples(side).iter();
        samples.filter(|sample| self.span.contains(sample.due_us))
    }

    /// Counts the acks that arrived within `span`, leaving out its first `settle_us`.
    pub fn acks_after(&self, settle_us: u64) -> u64 {
        let measured = self.span.start_us + settle_us..self.span.end_us;
        let ack_times = self.appends.iter().map(|sample| sample.done_us);
        ack_times.filter(|us| measured.contains(us)).count() as u64
    }

    /// Returns the latencies of the [`measured`](Self::measured) samples.
    pub fn latencies(&self, side: Side) -> Latencies {
        self.measured(side).map(Sample::latency_us).collect()
    }
}
