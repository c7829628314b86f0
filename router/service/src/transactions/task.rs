//! Drives one range of the log of transactions.
//!
//! The task appends all waiting entries together, and answers after it has read them back. Markers
//! leave only for a decision that it has read (invariant T2). After any failure it ends, and the
//! next task starts from the log.

use super::markers;
use crate::session::handle::Session;
use crate::state_log::StateLog;
use parking_lot::Mutex;
use router_core::txn::{Answer, Due, Entry, Replay, Request, Schedule, Transactions};
use seam_transport::clock::unix_ms;
use seam_wire::traps::{self, Trap};
use seam_wire::txn::Outcome;
use seam_wire::{RangeId, Tick, WireError, codec};
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::{mpsc, oneshot};
use tokio::task::{AbortHandle, JoinSet};

/// A `Done` waits this long for another entry to share its append.
const DONE_WAIT_MS: u64 = 200;
/// How long the task stays after its last job.
const LINGER_MS: u64 = 60_000;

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
    /// The task fills in what a request has seen.
    pub entry: Entry,
    /// When the Kafka connection of an `End` began.
    pub connected: Option<Tick>,
    /// Gets the state once the task has read the entry back.
    pub inspect: Option<Inspect>,
    pub reply: Reply,
}

pub struct Task<'a> {
    own: &'a Session,
    log: StateLog<Replay>,
    schedule: Schedule,
    /// The tasks that send markers. Each returns the `Done` of its transaction.
    senders: JoinSet<(String, u64)>,
    /// The decided transactions that this router finishes, by number. `None` once all is acked.
    finishing: BTreeMap<u64, Option<AbortHandle>>,
    /// The answers that wait for the markers of a transaction, with its number.
    waiting: Vec<(u64, Answer, Reply)>,
    /// The entries that lead the next append, and when that is due at the latest.
    done: Vec<Entry>,
    done_by: Option<Tick>,
}

impl<'a> Task<'a> {
    /// Serves the range until it has no more jobs, and the transactions from before them are done.
    pub async fn run(
        own: &'a Session,
        range: RangeId,
        inbox: &mut mpsc::Receiver<Job>,
        gauges: &Gauges,
    ) -> Result<(), WireError> {
        let log = StateLog::<Replay>::read(own, range).await?;
        let (state, _) = log.fold.folded().expect("`read` has found it");
        let mut task = Task {
            own,
            schedule: Schedule::take_over(own.clock().now(), unix_ms() as i64, state),
            log,
            senders: JoinSet::new(),
            finishing: BTreeMap::new(),
            waiting: Vec::new(),
            done: Vec::new(),
            done_by: None,
        };
        let (clock, mut jobs, mut due) = (own.clock(), Vec::new(), Due::default());
        let (mut idle_at, mut duty_below) = (clock.now().after_ms(LINGER_MS), task.next_number());
        loop {
            let has_jobs = !jobs.is_empty();
            due = task.step(std::mem::take(&mut jobs), due.expiries).await?;
            if has_jobs {
                (idle_at, duty_below) = (clock.now().after_ms(LINGER_MS), task.next_number());
            }
            task.update(gauges);
            let has_duty = task.schedule.oldest().is_some_and(|it| it < duty_below);
            if !has_duty && idle_at <= clock.now() {
                return Ok(());
            }
            let at_once = (!due.expiries.is_empty()).then_some(Tick(0));
            let times = [
                at_once,
                due.next,
                task.done_by,
                (!has_duty).then_some(idle_at),
            ];
            let wake_at = times.into_iter().flatten().min();
            let wake_at = wake_at.unwrap_or(clock.now().after_ms(LINGER_MS));
            tokio::select! {
                biased;
                Some(sent) = task.senders.join_next() => {
                    sent.into_iter().for_each(|it| task.on_sent(it));
                }
                _ = inbox.recv_many(&mut jobs, usize::MAX) => {}
                followed = task.log.fold_next() => followed?,
                () = tokio::time::sleep_until(clock.instant(wake_at)) => {}
            }
        }
    }

    fn state(&self) -> &Transactions {
        self.log.fold.folded().expect("`read` has found it").0
    }

    /// Returns a number above those of all transactions so far.
    fn next_number(&self) -> u64 {
        self.log.fold.folded().map_or(0, |(_, next)| next.0)
    }

    fn update(&self, gauges: &Gauges) {
        let starts = self.state().busy().filter_map(|(_, it)| {
            let decided = it.decided.as_deref().map(|it| &it.transaction);
            Some(decided.or(it.open.as_deref())?.started_ms)
        });
        let own = RangeGauges {
            oldest_ms: starts.min(),
            commits_used_percent: self.state().commits_used_percent(),
        };
        gauges.lock().insert(self.log.range(), own);
    }

    fn on_sent(&mut self, (id, number): (String, u64)) {
        if let Some(sender) = self.finishing.get_mut(&number) {
            *sender = None;
            self.done.push(Entry::Done { id, number });
            let by = self.own.clock().now().after_ms(DONE_WAIT_MS);
            self.done_by.get_or_insert(by);
            self.answer_waiting();
        }
    }

    fn entry_for(&self, asked: Entry, connected: Option<Tick>) -> Entry {
        let predates = |open| connected.is_some_and(|at| self.schedule.was_open_before(open, at));
        match asked {
            Entry::Request { id, request, .. } => self.state().entry_for(id, request, predates),
            other => other,
        }
    }

    async fn step(&mut self, jobs: Vec<Job>, expiries: Vec<Entry>) -> Result<Due, WireError> {
        let (expired, mut entries, mut asks) = (expiries.len(), expiries, Vec::new());
        for job in jobs {
            match job {
                Job::Ask(mut ask) if !ask.reply.is_closed() => {
                    if let Entry::Request { request, .. } = &ask.entry
                        && matches!(request, Request::End { .. })
                        && traps::active(Trap::EndAnsweredEarly)
                    {
                        let reply = std::mem::replace(&mut ask.reply, oneshot::channel().0);
                        let _ = reply.send(Answer::Applied);
                    }
                    entries.push(self.entry_for(ask.entry, ask.connected));
                    asks.push((ask.inspect, ask.reply));
                }
                Job::Peek(inspect) => inspect(self.state()),
                Job::Ask(_) | Job::Stay => {}
            }
        }
        let own = BTreeSet::from_iter(entries.iter().filter_map(|it| Some(it.id()?.to_owned())));
        if !entries.is_empty() || self.done_by.is_some_and(|by| by <= self.own.clock().now()) {
            let done = std::mem::take(&mut self.done);
            self.done_by = None;
            let values = Vec::from_iter(done.iter().chain(&entries).map(codec::store));
            let mut verdicts = self.log.append(values).await?.into_iter().skip(done.len());
            for (entry, verdict) in entries[..expired].iter().zip(&mut verdicts) {
                if verdict.answer == Answer::Applied {
                    let id = format!("{:.128}", entry.id().unwrap_or_default());
                    tracing::info!(id, "a transaction has timed out, and aborts");
                    self.own.cluster.process.metrics.transactions_expired.inc();
                }
            }
            for ((inspect, reply), verdict) in asks.into_iter().zip(verdicts) {
                inspect
                    .into_iter()
                    .for_each(|inspect| inspect(self.state()));
                match verdict.after {
                    Some(number) => self.waiting.push((number, verdict.answer, reply)),
                    None => _ = reply.send(verdict.answer),
                }
            }
        }
        let (state, _) = self.log.fold.folded().expect("`read` has found it");
        let due = self.schedule.follow(self.own.clock().now(), state, &own);
        due.to_finish.iter().for_each(|id| self.finish(id));
        let is_over = |number: &u64, _: &mut _| !self.schedule.is_unfinished(*number);
        for (_, sender) in self.finishing.extract_if(.., is_over) {
            sender.iter().for_each(AbortHandle::abort);
        }
        self.answer_waiting();
        Ok(due)
    }

    /// Sends the markers of the decided transaction of `id`, unless the router has done so.
    fn finish(&mut self, id: &str) {
        let decided = self.state().ids()[id].decided.as_deref();
        let decided = decided.expect("the schedule has found it");
        let number = decided.transaction.number;
        if self.finishing.contains_key(&number) {
            return;
        }
        let metrics = &self.own.cluster.process.metrics;
        match decided.outcome {
            Outcome::Commit => metrics.transactions_committed.inc(),
            Outcome::Abort => metrics.transactions_aborted.inc(),
        };
        let (own, id, decided) = (self.own.clone(), id.to_owned(), decided.clone());
        let sender = self.senders.spawn(async move {
            markers::send_all(&own, &decided).await;
            (id, number)
        });
        self.finishing.insert(number, Some(sender));
    }

    fn answer_waiting(&mut self) {
        let (schedule, finishing) = (&self.schedule, &self.finishing);
        let is_due = |(number, _, reply): &mut (u64, Answer, Reply)| {
            let is_acked = matches!(finishing.get(number), Some(None));
            is_acked || !schedule.is_unfinished(*number) || reply.is_closed()
        };
        for (_, answer, reply) in self.waiting.extract_if(.., is_due) {
            let _ = reply.send(answer);
        }
    }
}
