//! Tells the planner when this member gains or loses the leadership of the log.

use crate::engine::Engine;
use metad_core::Input;
use std::sync::Arc;
use std::time::Duration;

/// The delay before the member tries again to begin its term.
const RETRY: Duration = Duration::from_millis(10);

/// Sends the planner `BecameLeader` and `LostLeadership` until the log shuts down. `BecameLeader`
/// waits until the state contains everything that earlier leaders committed.
pub async fn follow_leadership(engine: Arc<Engine>) {
    let mut leadership = engine.log().leadership();
    let mut leading_term = None;
    loop {
        let now = leadership.borrow_and_update().clone();
        if leading_term.is_some_and(|term| !now.is_leader || term != now.term) {
            tracing::info!(
                term = now.term,
                leader = now.leader,
                "no longer the metadata leader"
            );
            engine.handle(Input::LostLeadership);
            leading_term = None;
        }
        if now.is_leader && leading_term.is_none() {
            let begun = tokio::select! {
                begun = engine.begin_term() => begun,
                changed = leadership.changed() => if changed.is_ok() { continue } else { return },
            };
            match begun {
                Ok(()) => {
                    tracing::info!(term = now.term, "became the metadata leader");
                    engine.handle(Input::BecameLeader);
                    leading_term = Some(now.term);
                }
                Err(why) => {
                    tracing::debug!(%why, "not ready to lead yet");
                    tokio::time::sleep(RETRY).await;
                }
            }
            continue;
        }
        if leadership.changed().await.is_err() {
            engine.handle(Input::LostLeadership);
            return;
        }
    }
}
