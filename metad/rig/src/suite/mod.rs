//! The conformance suite for [`MetaLog`].
//!
//! An implementation provides a [`Backend`] and calls [`crate::conformance_tests`]. A cluster has
//! three members, which are identified by their position `at`, from 0 to 2.

pub mod guarantees;

use bytes::Bytes;
use metad_log::{LogLimits, MetaLog, ProposeError, RestoreError, StateMachine};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Declares a test for each function in [`guarantees`]. Each test evaluates `$backend` anew.
#[macro_export]
macro_rules! conformance_tests {
    ($backend:expr) => {
        $crate::conformance_tests!(
            $backend; order concurrent followers_refuse leader_change hand_over restart_all
            snapshot_to_laggard no_quorum shutdown
        );
    };
    ($backend:expr; $($name:ident)*) => {$(
        #[tokio::test(flavor = "multi_thread")]
        async fn $name() {
            $crate::suite::guarantees::$name($crate::suite::Cluster::start($backend).await).await;
        }
    )*};
}

/// The timeout of every wait. It is long enough for any machine, so reaching it fails the test.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Returns the name of the member at position `at`: `metad-1` for position 0.
pub fn name(at: usize) -> String {
    format!("metad-{}", at + 1)
}

/// Returns limits with frequent snapshots and a short timeout.
pub fn limits() -> LogLimits {
    LogLimits {
        snapshot_log_entries: 32,
        propose_timeout: Duration::from_secs(3),
        ..LogLimits::default()
    }
}

/// Returns the positions of the two members other than `at`.
fn others(at: usize) -> [usize; 2] {
    [(at + 1) % 3, (at + 2) % 3]
}

/// Pauses before a retry. Panics with `what` if [`PATIENCE`] has passed since `started`.
async fn pause(started: Instant, what: impl std::fmt::Display) {
    assert!(started.elapsed() < PATIENCE, "timed out: {what}");
    tokio::time::sleep(Duration::from_millis(5)).await;
}

/// Polls until `condition` is true. Panics with `what` after [`PATIENCE`].
pub async fn until(what: &str, condition: impl Fn() -> bool) {
    let started = Instant::now();
    while !condition() {
        pause(started, what).await;
    }
}

/// A state machine that records its commands and responds `COUNT:COMMAND`. Clones share the record.
#[derive(Clone, Default)]
pub struct Recorder(Arc<Mutex<Recorded>>);

#[derive(Clone, Default)]
pub struct Recorded {
    /// The index and text of every command since the beginning of the log.
    commands: Vec<(u64, String)>,
    /// The index of the last snapshot that was restored since the member started, or 0.
    pub restored_index: u64,
}

impl Recorded {
    pub fn contains(&self, command: &str) -> bool {
        self.commands.iter().any(|(_, text)| text == command)
    }
}

impl StateMachine for Recorder {
    fn apply(&mut self, index: u64, command: &[u8]) -> Bytes {
        let (mut state, command) = (self.0.lock(), str::from_utf8(command).unwrap());
        let last = state.commands.last().map_or(0, |(index, _)| *index);
        assert!(index > last.max(state.restored_index), "{index} came late");
        state.commands.push((index, command.to_owned()));
        format!("{}:{command}", state.commands.len()).into()
    }

    fn snapshot(&self) -> Vec<u8> {
        seamlog_wire::codec::encode(&self.0.lock().commands)
    }

    fn restore(&mut self, index: u64, snapshot: &[u8]) -> Result<(), RestoreError> {
        let mut state = self.0.lock();
        state.commands = seamlog_wire::codec::decode(snapshot).unwrap();
        state.restored_index = index;
        Ok(())
    }
}

/// Starts and stops the members of one implementation.
#[allow(async_fn_in_trait)] // The suite sends none of these futures to another thread.
pub trait Backend: Sized {
    type Log: MetaLog;
    type Error: std::fmt::Display;

    /// Starts a member with its earlier data. The suite retries after an error, because ports and
    /// folders are released with a delay.
    async fn start(&mut self, at: usize, state: Recorder) -> Result<Arc<Self::Log>, Self::Error>;

    /// Stops serving the member's connections, just before the suite shuts its log down.
    fn disconnect(&mut self, _at: usize) {}

    /// Makes commits impossible, while the member `survivor` keeps running.
    async fn lose_quorum(cluster: &mut Cluster<Self>, survivor: usize) {
        for at in others(survivor) {
            cluster.kill(at).await;
        }
    }

    /// Undoes [`Backend::lose_quorum`].
    async fn regain_quorum(cluster: &mut Cluster<Self>, survivor: usize) {
        for at in others(survivor) {
            cluster.restart(at).await;
        }
    }
}

/// Three members under test.
pub struct Cluster<B: Backend> {
    pub backend: B,
    /// `None` for a member that is down.
    logs: [Option<Arc<B::Log>>; 3],
    /// The state machine of each member's latest start.
    states: [Recorder; 3],
}

impl<B: Backend> Cluster<B> {
    /// Starts all members, without waiting for a leader.
    pub async fn start(backend: B) -> Self {
        let mut cluster = Cluster {
            backend,
            logs: Default::default(),
            states: Default::default(),
        };
        cluster.restart_all().await;
        cluster
    }

    /// Kills the member if it runs, and starts it with its stored log and an empty state machine.
    /// Retries until the start succeeds.
    pub async fn restart(&mut self, at: usize) {
        self.kill(at).await;
        let started = Instant::now();
        while self.logs[at].is_none() {
            self.states[at] = Recorder::default();
            match self.backend.start(at, self.states[at].clone()).await {
                Ok(log) => self.logs[at] = Some(log),
                Err(why) => pause(started, why).await,
            }
        }
    }

    /// Kills all members, and then starts them all.
    pub async fn restart_all(&mut self) {
        for at in 0..3 {
            self.kill(at).await;
        }
        for at in 0..3 {
            self.restart(at).await;
        }
    }

    /// Stops the member without handing over leadership. Does nothing if it is down.
    pub async fn kill(&mut self, at: usize) {
        if let Some(log) = self.logs[at].take() {
            self.backend.disconnect(at);
            log.shutdown().await;
        }
    }

    /// Returns the member's log. Panics if the member is down.
    pub fn log(&self, at: usize) -> Arc<B::Log> {
        self.logs[at].clone().expect("the member is running")
    }

    /// Returns a copy of what the member has applied, even if it is down now.
    pub fn state(&self, at: usize) -> Recorded {
        self.states[at].0.lock().clone()
    }

    fn running(&self) -> impl Iterator<Item = usize> {
        (0..3).filter(|at| self.logs[*at].is_some())
    }

    /// Waits until a member leads and passes a barrier, and returns its position.
    pub async fn leader(&self) -> usize {
        let started = Instant::now();
        loop {
            for at in self.running() {
                let leads = self.log(at).leadership().borrow().is_leader;
                if leads && self.log(at).barrier().await.is_ok() {
                    return at;
                }
            }
            pause(started, "a member leads").await;
        }
    }

    /// Waits like [`Cluster::leader`], and returns that member's log.
    pub async fn leader_log(&self) -> Arc<B::Log> {
        self.log(self.leader().await)
    }

    /// Proposes `command` to the leader until that succeeds, so it may be applied more than once.
    /// Returns its index and response. Panics if the command is too large or the leader is
    /// stopping.
    pub async fn commit(&self, command: &str) -> (u64, Bytes) {
        let started = Instant::now();
        let command = Bytes::from(command.to_owned());
        loop {
            match self.leader_log().await.propose(command.clone()).await {
                Ok(done) => return done,
                Err(why @ (ProposeError::ShuttingDown | ProposeError::TooLarge { .. })) => {
                    panic!("{why}")
                }
                Err(why) => pause(started, why).await,
            }
        }
    }

    /// Waits until all running members have applied the same commands, ending with `last`.
    pub async fn agree(&self, last: &str) {
        let agreed = || {
            let mut logs = self.running().map(|at| self.state(at).commands);
            let first = logs.next().unwrap();
            first.last().is_some_and(|(_, text)| text == last) && logs.all(|log| log == first)
        };
        until(&format!("all members agree up to {last}"), agreed).await;
    }

    /// Commits `command` and waits until all running members agree up to it.
    pub async fn commit_everywhere(&self, command: &str) {
        self.commit(command).await;
        self.agree(command).await;
    }
}
