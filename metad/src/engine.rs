//! State and planner under one lock. A command is applied, pushed to watchers and shown to the
//! planner in one step; what the planner wants is carried out at once. No queue, no poll, no pause in
//! between.

use crate::envelope::{Envelope, Origin};
use crate::hub::Hub;
use crate::news;
use crate::traces::{self, Traces};
use metad_core::{
    Answer, Effect, Input, Meta, MetaLimits, Planner, RestoreError, SessionId, Timing, Token,
};
use metad_core::{Command, Outcome, ReplyId};
use metad_log::{MetaLog, ProposeError};
use parking_lot::{Mutex, MutexGuard};
use seam_transport::clock::Clock;
use seam_transport::runner::Runner;
use seam_wire::Tick;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{SystemTime, UNIX_EPOCH};
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

/// What was counted since the start.
#[derive(Debug, Default)]
pub struct Counts {
    pub proposals: AtomicU64,
    pub proposals_lost: AtomicU64,
    pub applied: AtomicU64,
    pub bad_requests: AtomicU64,
    pub watchers: AtomicU64,
    pub watchers_dropped: AtomicU64,
    pub snapshots_sent: AtomicU64,
    pub sessions: AtomicU64,
    pub sessions_broken: AtomicU64,
}

/// The state of one member and what goes on around it.
pub struct Engine {
    inner: Mutex<Inner>,
    pub hub: Hub,
    pub counts: Counts,
    origin: Origin,
    clock: Clock,
    runtime: Handle,
    log: OnceLock<Arc<dyn MetaLog>>,
    /// Whether the planner leads.
    leads: watch::Sender<bool>,
    next_session: AtomicU64,
}

struct Inner {
    meta: Meta,
    runner: Runner<Planner>,
    replies: BTreeMap<ReplyId, oneshot::Sender<Answer>>,
    traces: Traces,
    next_reply: u64,
}

/// A look at state and planner while both hold still.
pub struct View<'a> {
    inner: MutexGuard<'a, Inner>,
    pub now: Tick,
}

impl View<'_> {
    pub fn meta(&self) -> &Meta {
        &self.inner.meta
    }

    pub fn planner(&self) -> &Planner {
        &self.inner.runner.machine
    }
}

/// The wall clock, milliseconds since 1970. Dates seals; a clock before 1970 counts as 1970.
fn unix_ms() -> u64 {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

impl Engine {
    /// An engine without a log; [`Engine::attach`] follows before anything is handled.
    pub fn new(timing: Timing, hub: Hub, origin: u64) -> Arc<Engine> {
        let clock = Clock::new();
        let inner = Inner {
            meta: Meta::new(MetaLimits::default()),
            runner: Runner::new(Planner::new(timing), clock),
            replies: BTreeMap::new(),
            traces: Traces::default(),
            next_reply: 0,
        };
        Arc::new(Engine {
            inner: Mutex::new(inner),
            hub,
            counts: Counts::default(),
            origin: Origin(origin),
            clock,
            runtime: Handle::current(),
            log: OnceLock::new(),
            leads: watch::Sender::new(false),
            next_session: AtomicU64::new(1),
        })
    }

    pub fn attach(&self, log: Arc<dyn MetaLog>) {
        assert!(self.log.set(log).is_ok(), "a log is attached once");
    }

    pub fn log(&self) -> &Arc<dyn MetaLog> {
        self.log
            .get()
            .expect("the log is attached before anything is served")
    }

    /// The planner's clock.
    pub fn now(&self) -> Tick {
        self.clock.now()
    }

    /// The moment of a tick.
    pub fn instant_of(&self, tick: Tick) -> Instant {
        self.clock.instant(tick)
    }

    pub fn view(&self) -> View<'_> {
        let inner = self.inner.lock();
        View {
            inner,
            now: self.now(),
        }
    }

    /// Whether the planner leads, and when that changes.
    pub fn leads(&self) -> watch::Receiver<bool> {
        self.leads.subscribe()
    }

    /// A number for a node's session, never reused.
    pub fn next_session(&self) -> SessionId {
        SessionId(self.next_session.fetch_add(1, Ordering::Relaxed))
    }

    /// Gives the planner an input and carries out what it wants.
    pub fn handle(self: &Arc<Self>, input: Input) {
        let mut inner = self.inner.lock();
        self.step(&mut inner, input);
    }

    /// Gives the planner an input that is answered; waits for the answer.
    pub async fn ask(self: &Arc<Self>, input: impl FnOnce(ReplyId) -> Input) -> Answer {
        let receiver = {
            let mut inner = self.inner.lock();
            let (sender, receiver) = oneshot::channel();
            let id = ReplyId(inner.next_reply);
            inner.next_reply += 1;
            inner.replies.insert(id, sender);
            self.step(&mut inner, input(id));
            receiver
        };
        // The planner answers everyone exactly once; a sender is only dropped with the engine.
        receiver.await.unwrap_or(Answer::NotLeader)
    }

    /// Applies the next command of the log.
    pub fn apply(self: &Arc<Self>, bytes: &[u8]) {
        let envelope = match Envelope::decode(bytes) {
            Ok(envelope) => envelope,
            // R11: leaving it out would make this state differ from the others' for ever.
            Err(why) => panic!("{why}"),
        };
        let token = envelope.token_of(self.origin);
        let mut inner = self.inner.lock();
        let applied = inner.meta.apply(&envelope.command);
        self.counts.applied.fetch_add(1, Ordering::Relaxed);
        // Watchers first: whoever gets an answer may rely on the watchers' having been sent what it
        // is about.
        self.hub.publish(inner.meta.version(), applied.items);
        if inner.runner.machine.leads() {
            news::tell(&envelope.command, &applied.outcome);
        }
        if let (Command::CommitRoll { segment, .. }, Outcome::Done) =
            (&envelope.command, &applied.outcome)
        {
            inner.traces.end(*segment);
        }
        self.step(
            &mut inner,
            Input::Applied {
                token,
                command: envelope.command,
                outcome: applied.outcome,
            },
        );
    }

    pub fn snapshot(&self) -> Vec<u8> {
        self.inner.lock().meta.snapshot()
    }

    /// Replaces the state.
    pub fn restore(&self, bytes: &[u8]) -> Result<(), RestoreError> {
        let meta = Meta::restore(bytes)?;
        let mut inner = self.inner.lock();
        self.hub.reset(meta.version());
        inner.meta = meta;
        Ok(())
    }

    /// Gives the planner a tick whenever its timer expires. Never returns.
    pub async fn run_timer(self: Arc<Self>) {
        let alarm = self.inner.lock().runner.alarm.clone();
        loop {
            alarm.rings().await;
            self.handle(Input::Tick);
        }
    }

    fn step(self: &Arc<Self>, inner: &mut Inner, input: Input) {
        if matches!(input, Input::LostLeadership) {
            inner.traces.clear();
        }
        inner.runner.machine.set_wall_clock(self.now(), unix_ms());
        inner.runner.step(input, &inner.meta);
        while let Some(effect) = inner.runner.next_effect() {
            match effect {
                Effect::Propose { token, mut command } => {
                    inner.traces.begin(&mut command);
                    self.propose(token, command);
                }
                Effect::Step(step) => {
                    traces::record(&step, |tick| self.instant_of(tick).into_std())
                }
                Effect::Reply { id, answer } => {
                    if let Some(sender) = inner.replies.remove(&id) {
                        // A caller that hung up no longer cares.
                        drop(sender.send(answer));
                    }
                }
            }
        }
        let leads = inner.runner.machine.leads();
        self.leads
            .send_if_modified(|known| std::mem::replace(known, leads) != leads);
    }

    fn propose(self: &Arc<Self>, token: Token, command: Command) {
        self.counts.proposals.fetch_add(1, Ordering::Relaxed);
        let engine = self.clone();
        let bytes = Envelope::new(self.origin, token, command).encode();
        self.runtime.spawn(async move {
            match engine.log().propose(bytes).await {
                // The planner heard of it when it was applied.
                Ok(_) => {}
                Err(why) => {
                    match &why {
                        ProposeError::TooLarge { .. } => {
                            tracing::error!(%why, "a proposal was refused")
                        }
                        ProposeError::NotLeader { .. }
                        | ProposeError::Unknown(_)
                        | ProposeError::Overloaded
                        | ProposeError::ShuttingDown => {
                            tracing::debug!(%why, "a proposal was lost")
                        }
                    }
                    engine.counts.proposals_lost.fetch_add(1, Ordering::Relaxed);
                    engine.handle(Input::Lost { token });
                }
            }
        });
    }
}
