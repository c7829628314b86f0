//! Before a node stops, its heartbeats ask metad to roll its heads to other primaries: the
//! *hand-over* (ADR 52). metad does not store the request, so it ends with the process.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The longest wait for the heads to move.
const LIMIT: Duration = Duration::from_secs(5);
/// The node gives up if metad or its disk is silent for this long. metad may be changing leaders.
const PATIENCE: Duration = Duration::from_millis(1500);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Running,
    /// No heartbeat has carried the request yet, so metad's answers say nothing about it.
    Wanted,
    Asked,
    Done,
}

/// How far the hand-over has come.
#[derive(Default)]
pub struct Handover(Mutex<Stage>);

impl Handover {
    /// Asks for the hand-over, and waits for it for at most a quarter of `stop_limit`, and `LIMIT`.
    /// `keeps_up` says whether metad and the disk have answered within the given time.
    pub async fn run(&self, stop_limit: Duration, keeps_up: impl Fn(Duration) -> bool) {
        let deadline = Instant::now() + LIMIT.min(stop_limit / 4);
        self.advance(Stage::Running, Stage::Wanted);
        while self.stage() != Stage::Done {
            if Instant::now() >= deadline || !keeps_up(PATIENCE) {
                return tracing::info!("this node stops now; metad recovers any head that is left");
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Notes that a heartbeat leaves, and returns whether it must say that the node is stopping.
    pub fn on_heartbeat(&self) -> bool {
        self.advance(Stage::Wanted, Stage::Asked);
        self.has_begun()
    }

    /// Notes metad's answer to the latest heartbeat.
    pub fn on_answer(&self, handing_over: bool) {
        if !handing_over {
            self.advance(Stage::Asked, Stage::Done);
        }
    }

    /// Returns whether the node is stopping.
    pub fn has_begun(&self) -> bool {
        self.stage() != Stage::Running
    }

    fn stage(&self) -> Stage {
        *self.0.lock()
    }

    fn advance(&self, from: Stage, to: Stage) {
        let mut stage = self.0.lock();
        if *stage == from {
            *stage = to;
        }
    }
}

#[cfg(test)]
#[test]
fn only_the_answer_to_a_heartbeat_with_the_request_ends_the_hand_over() {
    let handover = Handover::default();
    assert!(!handover.on_heartbeat());
    handover.advance(Stage::Running, Stage::Wanted);
    handover.on_answer(false);
    for (handing_over, stage) in [(true, Stage::Asked), (false, Stage::Done)] {
        assert!(handover.on_heartbeat());
        handover.on_answer(handing_over);
        assert_eq!(handover.stage(), stage);
    }
}
