//! A steady load on a topic of one range: a producer with an adjustable rate, and a tail that
//! checks each record. Record `n` must have offset `n`, so any loss, duplicate, reordering or
//! corruption shows at once. The producer waits when its buffer is full; any other failure is an
//! error.

use super::{Cluster, TOPIC, Topic, eventually, soon};
use bytes::Bytes;
use parking_lot::Mutex;
use seamlog::unstable::TopicConfig;
use seamlog::{ConsumedRecord, ErrorCode, Producer, ReadFrom, Record};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

/// Size of a record's value.
pub const RECORD_BYTES: u64 = 1024;
/// How often the producer sends the records that are due.
const STEP: Duration = Duration::from_millis(5);
/// The producer's deadline for an ack, long enough for the worst fault in these tests.
const DEADLINE: Duration = Duration::from_secs(60);

/// What the test, the producer task and the tail task share. The counters count records.
#[derive(Default)]
struct LoadCounters {
    /// The records a second that the producer aims at. The test may change it at any time.
    rate_per_s: AtomicU64,
    /// Tells the producer to close.
    stopped: AtomicBool,
    /// Records that the producer has accepted.
    sent: AtomicU64,
    acked: AtomicU64,
    /// The longest wait for an ack since the test last asked, in milliseconds.
    longest_ack_ms: AtomicU64,
    /// Records that the tail has received and checked.
    read: AtomicU64,
    /// The failures of the producer and of the tail. Any entry fails the test.
    errors: Mutex<Vec<String>>,
}

impl LoadCounters {
    fn error(&self, error: String) {
        self.errors.lock().push(error);
    }
}

/// A running producer and tail.
pub struct Load {
    topic: Topic,
    shared: Arc<LoadCounters>,
    /// The producer task. It returns the number of records sent.
    writer: JoinHandle<u64>,
    /// The tail task.
    reader: JoinHandle<()>,
}

impl Cluster {
    /// Creates [`TOPIC`] with segments that fill in `segment_s` seconds at `rate_per_s` records a
    /// second, and starts that load.
    pub async fn load(&self, rate_per_s: u64, segment_s: f64) -> (Topic, Load) {
        let config = TopicConfig {
            segment_bytes: (segment_s * (rate_per_s * RECORD_BYTES) as f64) as u64,
            ..TopicConfig::default()
        };
        let topic = self.create(TOPIC, config).await;
        (topic.clone(), Load::start(&topic, rate_per_s).await)
    }
}

impl Load {
    /// Starts the load. The topic must be empty and have no other producer.
    pub async fn start(topic: &Topic, rate_per_s: u64) -> Load {
        let shared = Arc::new(LoadCounters::default());
        shared.rate_per_s.store(rate_per_s, Ordering::Relaxed);
        let acks = Arc::clone(&shared);
        let producer = topic.client.producer(topic.name).deadline(DEADLINE);
        let producer = producer.on_complete(move |done| match done.result {
            Ok(ack) if ack.offset.0 == done.token => {
                let waited_ms = (done.done - done.due).as_millis() as u64;
                acks.longest_ack_ms.fetch_max(waited_ms, Ordering::Relaxed);
                acks.acked.fetch_add(1, Ordering::Relaxed);
            }
            other => acks.error(format!("record {}: {other:?}", done.token)),
        });
        let producer = producer.build().await.expect("a producer");
        let tail = topic.follow(ReadFrom::Earliest).await;
        Load {
            topic: topic.clone(),
            writer: tokio::spawn(write(producer, Arc::clone(&shared))),
            reader: tokio::spawn(read(tail, Arc::clone(&shared))),
            shared,
        }
    }

    pub fn set_rate(&self, rate_per_s: u64) {
        self.shared.rate_per_s.store(rate_per_s, Ordering::Relaxed);
    }

    /// The number of records acknowledged so far.
    pub fn acked(&self) -> u64 {
        self.shared.acked.load(Ordering::Relaxed)
    }

    /// Returns the longest wait for an ack since the last call, in milliseconds.
    pub fn take_longest_ack_ms(&self) -> u64 {
        self.shared.longest_ack_ms.swap(0, Ordering::Relaxed)
    }

    /// Waits for the ack of a record that is sent after this call.
    pub async fn next_ack(&self) {
        let sent = self.shared.sent.load(Ordering::Relaxed);
        let ack = async {
            // Acks come in order: record `n` has offset `n`.
            while self.acked() <= sent {
                self.check();
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        soon("the next ack", ack).await;
    }

    /// Panics if the producer or the tail has seen an error.
    pub fn check(&self) {
        let errors = self.shared.errors.lock();
        let count = errors.len();
        let first = &errors[..errors.len().min(5)];
        assert!(count == 0, "{count} errors at the client: {first:?}");
    }

    /// Polls until `condition` holds. Panics at once if the load sees an error, and with `what`
    /// after 60 seconds.
    pub async fn until(&self, what: &str, mut condition: impl AsyncFnMut() -> bool) {
        let checked = async || {
            self.check();
            condition().await
        };
        eventually(what, checked).await;
    }

    /// Waits until `records` more records have been acknowledged and read.
    pub async fn progress(&self, records: u64) {
        let goal = self.acked() + records;
        let reached = async || self.acked().min(self.shared.read.load(Ordering::Relaxed)) >= goal;
        self.until("the load to make progress", reached).await;
    }

    /// Stops the producer, waits until all records are acknowledged and read, and checks them all
    /// again from the start. Returns their number.
    pub async fn finish(mut self) -> u64 {
        self.shared.stopped.store(true, Ordering::Relaxed);
        let sent = soon("the producer to close", &mut self.writer).await;
        let sent = sent.expect("the producer does not panic");
        let read = || self.shared.read.load(Ordering::Relaxed);
        self.until("the last record", async || read() >= sent).await;
        self.reader.abort();
        assert_eq!((self.acked(), read()), (sent, sent));
        assert_eq!(read_all(&self.topic).await, sent);
        sent
    }
}

/// Reads all records that a [`Load`] has written, and panics on a wrong one. Returns their number.
pub async fn read_all(topic: &Topic) -> u64 {
    let mut consumer = topic.read_to_end(ReadFrom::Earliest).await;
    let mut expected = 0;
    while let Some(record) = soon("the next record", consumer.next()).await {
        check(&record.expect("no error"), expected).expect("as written");
        expected += 1;
    }
    expected
}

async fn write(producer: Producer, shared: Arc<LoadCounters>) -> u64 {
    let mut sent = 0;
    let mut due = 0.0;
    let mut last = Instant::now();
    let mut step = tokio::time::interval(STEP);
    while !shared.stopped.load(Ordering::Relaxed) {
        step.tick().await;
        let now = Instant::now();
        due += shared.rate_per_s.load(Ordering::Relaxed) as f64 * (now - last).as_secs_f64();
        last = now;
        while sent < due as u64 {
            match producer.submit_with_token(Record::new(value(sent)), now, sent) {
                Ok(()) => {
                    sent += 1;
                    shared.sent.store(sent, Ordering::Relaxed);
                }
                Err(error) if error.code == ErrorCode::Overloaded && error.is_definite() => break,
                Err(error) => {
                    shared.error(format!("the producer refused record {sent}: {error}"));
                    return sent;
                }
            }
        }
    }
    // Each record has reported its own outcome.
    let _ = producer.close().await;
    sent
}

async fn read(mut tail: seamlog::Consumer, shared: Arc<LoadCounters>) {
    let mut expected = 0;
    loop {
        let checked = match tail.next().await {
            Some(Ok(record)) => check(&record, expected),
            Some(Err(error)) => Err(format!("the tail failed: {error}")),
            None => Err("the tail ended".to_owned()),
        };
        if let Err(error) = checked {
            return shared.error(error);
        }
        expected += 1;
        shared.read.store(expected, Ordering::Relaxed);
    }
}

fn check(record: &ConsumedRecord, expected: u64) -> Result<(), String> {
    if record.offset.0 != expected {
        return Err(format!("expected offset {expected}, got {}", record.offset));
    }
    if record.value.as_ref() != Some(&value(expected)) {
        return Err(format!("the record at offset {expected} is corrupt"));
    }
    Ok(())
}

/// The value of record `n`: its number, then padding that differs from its neighbours'.
fn value(n: u64) -> Bytes {
    let mut value = vec![(n % 251) as u8; RECORD_BYTES as usize];
    value[..8].copy_from_slice(&n.to_be_bytes());
    Bytes::from(value)
}
