//! The task of one range of the log of transactions: the shell around a [`Driver`].
//!
//! The task appends all waiting entries together, and answers after it has read them back. After
//! any failure it ends, and the next task starts from the log.

use super::markers;
use crate::session::handle::Session;
use crate::state_log::StateLog;
use parking_lot::Mutex;
use router_core::txn::{
    Answer, Append, Decided, Driver, Entry, Replay, Request, Schedule, Transactions, Verdict,
};
use seamlog_transport::clock::unix_ms;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::txn::Outcome;
use seamlog_wire::{RangeId, Tick, WireError, codec};
use std::collections::BTreeMap;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{AbortHandle, JoinSet};

/// What the router's gauges show of each followed range.
pub type Gauges = Mutex<BTreeMap<RangeId, RangeGauges>>;
/// The task calls this with the range's state.
pub type Inspect = Box<dyn FnOnce(&Transactions) + Send>;
type Reply = oneshot::Sender<Answer>;

pub struct RangeGauges {
    /// When the oldest transaction began, in milliseconds since 1970.
    pub oldest_ms: Option<i64>,
    pub commits_used_percent: u8,
}

pub enum Job {
    Ask(Box<Ask>),
    /// Gets the state that the task has read so far.
    Peek(Inspect),
    /// Keeps the task running.
    Stay,
}

pub struct Ask {
    /// For a request, the task fills in `seen`: the last change of the id that it knows.
    pub entry: Entry,
    /// For an `End` request of a Kafka client: when its connection began.
    pub connected: Option<Tick>,
    /// Gets the state once the task has read the entry back.
    pub inspect: Option<Inspect>,
    pub reply: Reply,
}

/// A request whose entry is in the next append.
struct Caller {
    inspect: Option<Inspect>,
    reply: Reply,
}

pub struct Task<'a> {
    own: &'a Session,
    log: StateLog<Replay>,
    driver: Driver<(Answer, Reply)>,
    /// The tasks that send markers. Each returns the id and the number of its transaction.
    senders: JoinSet<(String, u64)>,
    /// Stops those tasks, by the transaction's number.
    aborts: BTreeMap<u64, AbortHandle>,
}

fn state_of(log: &StateLog<Replay>) -> &Transactions {
    log.machine.applied().expect("`read` has found it").0
}

/// Returns a number above those of all transactions so far.
fn next_number(log: &StateLog<Replay>) -> u64 {
    log.machine.applied().map_or(0, |(_, next)| next.0)
}

impl<'a> Task<'a> {
    /// Serves the range until it has no more jobs, and the transactions from before them are done.
    pub async fn run(
        own: &'a Session,
        range: RangeId,
        inbox: &mut mpsc::Receiver<Job>,
        gauges: &Gauges,
    ) -> Result<(), WireError> {
        let clock = own.clock();
        let log = StateLog::<Replay>::read(own, range).await?;
        let schedule = Schedule::take_over(clock.now(), unix_ms() as i64, state_of(&log));
        let mut task = Task {
            own,
            driver: Driver::new(clock.now(), schedule, next_number(&log)),
            log,
            senders: JoinSet::new(),
            aborts: BTreeMap::new(),
        };
        let mut jobs = Vec::new();
        loop {
            task.step(std::mem::take(&mut jobs)).await?;
            task.update(gauges);
            if task.driver.is_idle(clock.now()) {
                return Ok(());
            }
            let wake_at = clock.instant(task.driver.next_deadline(clock.now()));
            tokio::select! {
                biased;
                Some(sent) = task.senders.join_next() => {
                    if let Ok((id, number)) = sent {
                        task.driver.on_markers_committed(clock.now(), id, number);
                        task.send_released();
                    }
                }
                _ = inbox.recv_many(&mut jobs, usize::MAX) => {}
                followed = task.log.apply_next() => followed?,
                () = tokio::time::sleep_until(wake_at) => {}
            }
        }
    }

    /// Appends what the jobs and the driver ask for, and acts on the state after it.
    async fn step(&mut self, jobs: Vec<Job>) -> Result<(), WireError> {
        let clock = self.own.clock();
        let has_jobs = !jobs.is_empty();
        let (requests, callers) = jobs.into_iter().filter_map(|job| self.take(job)).unzip();
        let append = self.driver.next_append(clock.now(), requests);
        if let Some(append) = &append {
            self.append(append, callers).await?;
        }
        let appended = append.unwrap_or_default();
        let work = self
            .driver
            .follow(clock.now(), state_of(&self.log), &appended);
        for (id, decided) in work.start {
            self.send_markers(id, decided);
        }
        for sender in work.stop.iter().filter_map(|it| self.aborts.remove(it)) {
            sender.abort();
        }
        self.send_released();
        if has_jobs {
            self.driver
                .note_activity(clock.now(), next_number(&self.log));
        }
        Ok(())
    }

    /// Returns the entry of a job whose client still waits. Serves any other job at once.
    fn take(&self, job: Job) -> Option<(Entry, Caller)> {
        let state = state_of(&self.log);
        let mut ask = match job {
            Job::Ask(ask) if !ask.reply.is_closed() => ask,
            Job::Ask(_) | Job::Stay => return None,
            Job::Peek(inspect) => {
                inspect(state);
                return None;
            }
        };
        let entry = match ask.entry {
            Entry::Request { id, request, .. } => {
                if matches!(request, Request::End { .. }) && traps::active(Trap::EndAnsweredEarly) {
                    let reply = std::mem::replace(&mut ask.reply, oneshot::channel().0);
                    let _ = reply.send(Answer::Applied);
                }
                self.driver.entry_for(state, id, request, ask.connected)
            }
            other => other,
        };
        let Ask { inspect, reply, .. } = *ask;
        Some((entry, Caller { inspect, reply }))
    }

    /// Appends the entries and reads them back. `callers` has one item for each request.
    async fn append(&mut self, append: &Append, callers: Vec<Caller>) -> Result<(), WireError> {
        let values = append.entries().map(codec::store).collect();
        let verdicts = self.log.append(values).await?;
        let mut verdicts = verdicts.into_iter().skip(append.done.len());
        for (expiry, verdict) in append.expiries.iter().zip(&mut verdicts) {
            if verdict.answer == Answer::Applied {
                let id = format!("{:.128}", expiry.id().unwrap_or_default());
                tracing::info!(id, "a transaction has timed out, and aborts");
                self.own.cluster.process.metrics.transactions_expired.inc();
            }
        }
        for (caller, Verdict { answer, after }) in callers.into_iter().zip(verdicts) {
            if let Some(inspect) = caller.inspect {
                inspect(state_of(&self.log));
            }
            match after {
                Some(number) => self.driver.hold(number, (answer, caller.reply)),
                None => _ = caller.reply.send(answer),
            }
        }
        Ok(())
    }

    fn send_markers(&mut self, id: String, decided: Decided) {
        let metrics = &self.own.cluster.process.metrics;
        match decided.outcome {
            Outcome::Commit => metrics.transactions_committed.inc(),
            Outcome::Abort => metrics.transactions_aborted.inc(),
        };
        let own = self.own.clone();
        let number = decided.transaction.number;
        let sender = self.senders.spawn(async move {
            markers::send_all(&own, &decided).await;
            (id, number)
        });
        self.aborts.insert(number, sender);
    }

    fn send_released(&mut self) {
        for (answer, reply) in self.driver.release(|(_, reply)| reply.is_closed()) {
            let _ = reply.send(answer);
        }
    }

    fn update(&self, gauges: &Gauges) {
        let state = state_of(&self.log);
        let starts = state.busy().filter_map(|(_, it)| {
            let decided = it.decided.as_deref().map(|it| &it.transaction);
            Some(decided.or(it.open.as_deref())?.started_ms)
        });
        let own = RangeGauges {
            oldest_ms: starts.min(),
            commits_used_percent: state.commits_used_percent(),
        };
        gauges.lock().insert(self.log.range(), own);
    }
}
