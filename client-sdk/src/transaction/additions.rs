//! Adds the ranges of a transaction at its coordinator, while their records wait in producers.
//!
//! One request is under way at a time, because of two concurrent ones for an id the coordinator
//! takes only one. Each request names all ranges that have come up since the one before.

use crate::admin::forwarded;
use crate::producer::Hold;
use crate::{Client, SendError};
use seamlog_wire::txn::{TransactionName, TxnAnswer, TxnRequest};
use seamlog_wire::{ErrorCode, WireError, codec};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

/// The task that adds the ranges. After a drop it finishes those that it has got.
#[derive(Debug)]
pub(super) struct Additions {
    /// Has at most one item for each range of the transaction.
    queue: mpsc::UnboundedSender<Hold>,
    task: JoinHandle<()>,
}

impl Additions {
    pub fn start(client: Client, to: TransactionName) -> Self {
        let (queue, holds) = mpsc::unbounded_channel();
        let task = seamlog_work::spawn(run(client, to, holds));
        Additions { queue, task }
    }

    /// Adds the range of `hold`, and then ends the hold. The range's records report a failure.
    pub fn push(&self, hold: Hold) {
        // If the task has died with its runtime, the dropped hold says so.
        let _ = self.queue.send(hold);
    }

    /// Waits until all holds have ended.
    pub async fn finish(self) {
        drop(self.queue);
        let _ = self.task.await;
    }
}

async fn run(client: Client, to: TransactionName, mut holds: mpsc::UnboundedReceiver<Hold>) {
    let mut waiting = Vec::new();
    let mut outcome = Ok(());
    while holds
        .recv_many(&mut waiting, TxnRequest::MAX_ADDED_RANGES)
        .await
        > 0
    {
        while outcome.is_ok() && !waiting.is_empty() {
            outcome = match add(&client, &to, &waiting).await {
                Ok(added) => {
                    waiting.drain(..added).for_each(|hold| hold.end(Ok(())));
                    Ok(())
                }
                // No record of these ranges has left the producer.
                Err(error) => Err(SendError::from(forwarded::definite(error))),
            };
        }
        waiting.drain(..).for_each(|hold| hold.end(outcome.clone()));
    }
}

/// Returns how many of the first `holds` the router has added: all, or one if it is of 0.3.0.
async fn add(client: &Client, to: &TransactionName, holds: &[Hold]) -> Result<usize, WireError> {
    let (topic, range) = holds[0].range();
    let request = TxnRequest::Add {
        to: to.clone(),
        topic,
        range,
        more: holds[1..].iter().map(Hold::range).collect(),
    };
    match codec::load(&super::send(client, request).await?) {
        Ok(TxnAnswer::AddedAll) => Ok(holds.len()),
        Ok(TxnAnswer::Done) => Ok(1),
        other => {
            let detail = format!("the router sent the unexpected answer {other:?}");
            Err(WireError::refused(ErrorCode::Internal, detail))
        }
    }
}
