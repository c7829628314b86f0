//! Starts the clients of a `verify` run, and stops them in the order that gives a complete history.

use super::read::{self, TailGoal};
use super::{VerifySettings, live::ClientProgress, poll, produce::produce};
use crate::target::{Target, TargetError};
use crate::{clock::RunClock, errors::ErrorLog, record::RecordMaker};
use loadgen_history::{ChainSnapshot, History, OffsetQuery, ProducerHistory, TailHistory};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::{spawn, sync::watch, task::JoinHandle, time::Instant};

/// The number of clients that query the range's offsets.
const OFFSET_POLLERS: u32 = 2;

/// What all clients of a run share.
pub struct ClientContext<T> {
    pub target: T,
    pub settings: VerifySettings,
    pub clock: RunClock,
    pub maker: RecordMaker,
    pub progress: Arc<ClientProgress>,
    /// Errors that fail the run.
    pub errors: Mutex<ErrorLog>,
    /// The number of failed queries and failed attempts to open a tail. They do not fail the run.
    pub unanswered: Mutex<u64>,
    /// Becomes `true` when the producers must finish.
    pub stop_producers: watch::Sender<bool>,
    /// Becomes `true` when the offset and chain pollers must finish.
    pub stop_polling: watch::Sender<bool>,
    /// The offset that the tails must reach before they stop, and their deadline. `None` until the
    /// producers have finished and the end of the log is known.
    pub tail_goal: watch::Sender<Option<TailGoal>>,
}

impl<T> ClientContext<T> {
    /// Records an error that fails the run.
    pub fn add_error(&self, message: String) {
        self.errors.lock().add(message);
    }

    /// Counts and logs a failed request that the caller will repeat.
    pub fn count_unanswered(&self, error: &TargetError) {
        tracing::info!(%error, "a request failed and will be repeated");
        *self.unanswered.lock() += 1;
    }
}

/// The tasks of the running clients. Each returns its part of the history.
pub struct Clients<T> {
    pub context: Arc<ClientContext<T>>,
    producers: Vec<JoinHandle<ProducerHistory>>,
    tails: Vec<JoinHandle<TailHistory>>,
    offset_pollers: Vec<JoinHandle<Vec<OffsetQuery>>>,
    chain_poller: JoinHandle<Vec<ChainSnapshot>>,
}

impl<T: Target> Clients<T> {
    /// Starts the run's clock, creates the topic, and spawns all clients.
    pub async fn start(target: &T, settings: &VerifySettings) -> Result<Self, TargetError> {
        let context = Arc::new(ClientContext {
            target: target.clone(),
            settings: settings.clone(),
            clock: RunClock::start(),
            maker: RecordMaker::new(settings.record_bytes as usize),
            progress: Arc::new(ClientProgress::new(settings.tails as usize)),
            errors: Mutex::default(),
            unanswered: Mutex::default(),
            stop_producers: watch::Sender::new(false),
            stop_polling: watch::Sender::new(false),
            tail_goal: watch::Sender::new(None),
        });
        let topic = &settings.topic;
        let shared = || Arc::clone(&context);
        target.create_topic(topic, &settings.topic_config).await?;
        let mut producers = Vec::new();
        for client in 1..=settings.producers {
            let producer = target.producer(topic, Some(settings.deadline_of(client)));
            producers.push(spawn(produce(shared(), client, producer.await?)));
        }
        let tails = (0..settings.tails).map(|index| spawn(read::tail(shared(), index)));
        let pollers = (1..=OFFSET_POLLERS).map(|client| spawn(poll::offsets(shared(), client)));
        Ok(Clients {
            producers,
            tails: tails.collect(),
            offset_pollers: pollers.collect(),
            chain_poller: spawn(poll::chains(shared())),
            context,
        })
    }

    /// Stops the producers, then the pollers, lets the tails reach the end, and makes the final
    /// read. Returns the history, without its faults.
    pub async fn finish(self) -> History {
        let run = &*self.context;
        let mut history = History::default();
        run.stop_producers.send_replace(true);
        history.sessions = join(self.producers).await;
        run.stop_polling.send_replace(true);
        history.queries = join(self.offset_pollers).await.concat();
        history.chains = self.chain_poller.await.expect("clients do not panic");
        match poll::chain_once(run).await {
            Ok(chain) => history.chains.push(chain),
            Err(error) => run.add_error(format!("after the load: {error}")),
        }
        let mut start = 0;
        let mut end = run.progress.end();
        match poll::offsets_once(run, 0).await {
            Ok(query) => {
                (start, end) = (query.earliest, end.max(query.latest));
                history.queries.push(query);
            }
            Err(error) => run.add_error(format!("after the load: {error}")),
        }
        let deadline = Instant::now() + run.settings.patience;
        run.tail_goal.send_replace(Some(TailGoal { end, deadline }));
        history.tails = join(self.tails).await;
        history.final_read = read::final_read(run, start..end).await;
        history
    }
}

async fn join<R>(tasks: Vec<JoinHandle<R>>) -> Vec<R> {
    let mut results = Vec::new();
    for task in tasks {
        results.push(task.await.expect("clients do not panic"));
    }
    results
}
