//! One topic with its producers and consumers. They stay open for the whole run, and the run loads
//! the topic in blocks.

use crate::drive::acks::{self, Observations};
use crate::drive::priority::{self, Priority};
use crate::drive::{generator::Generator, tails::TailRecorder};
use crate::measure::integrity::{Integrity, SeenRecord};
use crate::measure::{lateness::Lateness, sample::Block, schedule::due_times, window::Window};
use crate::target::{Target, TargetConsumer, TargetError, TargetProducer};
use crate::{cli::LoadArgs, report::contract::Environment};
use crate::{clock::RunClock, errors::ErrorLog, record::RecordMaker};
use std::{sync::Arc, time::Duration};
use tokio::sync::{Mutex, mpsc};

/// A block ends with an error if an ack or a delivery is outstanding and none comes for this long.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The delay before a block's first record, in which the generator's thread starts.
const START_DELAY_US: u64 = 50_000;

/// The open-loop load of one block.
#[derive(Clone, Copy)]
pub struct OpenLoop {
    /// Records a second, over all producers.
    pub rate_per_s: u64,
    /// The seed of random arrivals; `None` for evenly spaced ones.
    pub poisson_seed: Option<u64>,
    /// The length of the block, including `settle_us`.
    pub duration_us: u64,
    /// The first part of the block, which is not measured.
    pub settle_us: u64,
}

/// One topic under load.
pub struct LoadedTopic<P> {
    clock: RunClock,
    /// Shared with the thread that runs an open loop.
    generator: Arc<Mutex<Generator<P>>>,
    /// One for each consumer.
    tails: Vec<TailRecorder>,
    /// The acked records of all blocks.
    pub acked: Vec<SeenRecord>,
    /// The generator's lateness over all open loops.
    lateness: Lateness,
    /// The priority of the generator's thread in the latest open loop.
    priority: Priority,
    /// The offset after the highest one acked; 0 at first. Updated at the end of each block.
    pub end: u64,
    /// The errors of producers, consumers and the generator, timeouts included.
    pub errors: ErrorLog,
}

impl<P: TargetProducer> LoadedTopic<P> {
    /// Opens producers and consumers, at least one of each, on the existing empty topic `name`.
    pub async fn open(
        target: &impl Target<Producer = P>,
        name: &str,
        clock: RunClock,
        load: &LoadArgs,
    ) -> Result<Self, TargetError> {
        let mut producers = Vec::new();
        for _ in 0..load.producers.max(1) {
            producers.push(target.producer(name, None).await?);
        }
        let mut topic = LoadedTopic::without_consumers(producers, clock, load);
        for _ in 0..load.consumers.max(1) {
            topic.add_consumer(target.consumer(name, 0, true).await?);
        }
        Ok(topic)
    }

    /// Adds a consumer that reads the topic from offset 0.
    pub fn add_consumer(&mut self, consumer: impl TargetConsumer) {
        self.tails.push(TailRecorder::start(self.clock, consumer));
    }

    /// Shares the load among `producers`, at least one, which may write to different topics.
    pub fn without_consumers(producers: Vec<P>, clock: RunClock, load: &LoadArgs) -> Self {
        LoadedTopic {
            clock,
            generator: Arc::new(Mutex::new(Generator {
                clock,
                maker: RecordMaker::new(load.record_bytes as usize),
                producers,
                made: 0,
            })),
            tails: Vec::new(),
            acked: Vec::new(),
            lateness: Lateness::default(),
            priority: Priority::default(),
            end: 0,
            errors: ErrorLog::default(),
        }
    }

    /// Runs one block of load on a schedule that does not wait for acks, on a thread with raised
    /// priority. Then waits for the acks and deliveries. Failures go to `errors`.
    pub async fn open_loop(&mut self, load: OpenLoop) -> Block {
        let start_us = self.clock.now_us() + START_DELAY_US;
        let whole = Window::new(start_us, start_us + load.duration_us);
        let schedule = due_times(load.rate_per_s, load.poisson_seed, whole);
        let (collector, submitted) = mpsc::unbounded_channel();
        let mut generator = Arc::clone(&self.generator).lock_owned().await;
        let runtime = tokio::runtime::Handle::current();
        let thread = std::thread::Builder::new().name("generator".to_owned());
        let thread = thread.spawn(move || {
            // A producer may spawn tasks.
            let _entered = runtime.enter();
            (priority::raise(), generator.open_loop(schedule, collector))
        });
        let timeout = TIMEOUT.max(Duration::from_micros(load.duration_us));
        let acks = acks::collect(self.clock, submitted, timeout).await;
        match thread.map(std::thread::JoinHandle::join) {
            Ok(Ok((priority, delays_us))) => {
                delays_us.iter().for_each(|us| self.lateness.record(0, *us));
                self.priority = priority;
            }
            Ok(Err(_)) => self.errors.add("the generator panicked".to_owned()),
            Err(error) => self.errors.add(format!("starting the generator: {error}")),
        }
        let last_due_us = acks.samples.iter().map(|sample| sample.due_us).max();
        let span = Window::new(start_us + load.settle_us, last_due_us.unwrap_or(start_us));
        self.finish_block(span, acks).await
    }

    /// Keeps `window` appends in flight for `duration_us`, then waits for the acks and deliveries.
    pub async fn closed_loop(&mut self, window: usize, duration_us: u64) -> Block {
        let mut generator = Arc::clone(&self.generator).lock_owned().await;
        let start_us = self.clock.now_us();
        let end_us = start_us + duration_us;
        let acks = generator.closed_loop(window.max(1), end_us, TIMEOUT).await;
        self.finish_block(Window::new(start_us, end_us), acks).await
    }

    /// Waits until every consumer has the acked records, and returns the block's samples.
    async fn finish_block(&mut self, span: Window, acks: Observations) -> Block {
        let mut appends = Vec::from_iter(acks.samples);
        let mut tails = Vec::new();
        appends.sort_by_key(|sample| sample.due_us);
        let ends = appends.iter().map(|sample| sample.offset + 1);
        self.end = ends.fold(self.end, u64::max);
        self.acked.extend(acks.records);
        self.errors.merge(acks.errors);
        for tail in &mut self.tails {
            tails.extend(tail.drain(self.end, TIMEOUT, &mut self.errors).await);
        }
        let first_due_us = appends.first().map_or(0, |sample| sample.due_us);
        tails.retain(|sample| sample.due_us >= first_due_us);
        tails.sort_by_key(|sample| sample.due_us);
        Block {
            span,
            appends,
            tails,
        }
    }

    /// Compares all acks so far with each consumer's deliveries. Every count except `records_acked`
    /// is the sum over the consumers.
    pub fn integrity(&self) -> Integrity {
        let mut sum = Integrity::default();
        for tail in &self.tails {
            sum = sum.combine(tail.compare(&self.acked), u64::saturating_add);
        }
        sum.records_acked = self.acked.len() as u64;
        sum
    }

    /// Adds the generator's lateness to that in `environment`, and sets its priority there.
    pub fn report_generator(&self, environment: &mut Environment) {
        environment.generator.add(&self.lateness);
        environment.generator_late_share = environment.generator.share();
        environment.generator_priority = self.priority;
    }
}
