//! A coordinator of transactions that notes each request, and writes no markers.

use parking_lot::Mutex;
use seamlog_wire::txn::{Instance, TxnAnswer, TxnRequest};
use seamlog_wire::{ErrorCode, ProducerId, WireError};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tokio::sync::{RwLock, watch};

#[derive(Default)]
pub struct Coordinator {
    /// The indices of the ranges that each `Add` has added.
    pub added: Mutex<Vec<Vec<u32>>>,
    /// Counts the aborts.
    pub aborts: watch::Sender<u32>,
    /// A test takes this for writing to delay each `Add`.
    pub delay: RwLock<()>,
    /// Adds only the first range of a request, as a router of 0.3.0 does.
    pub is_old: AtomicBool,
    /// Refuses each `Add`.
    pub has_fenced: AtomicBool,
}

impl Coordinator {
    pub async fn answer(&self, request: &[u8]) -> Result<TxnAnswer, WireError> {
        match TxnRequest::decode(request)? {
            TxnRequest::Init { current, .. } => {
                self.aborts
                    .send_modify(|it| *it += u32::from(current.is_some()));
                let epoch = current.map_or(0, |it| it.epoch + 1);
                let id = ProducerId::of_principal("client", 1);
                Ok(TxnAnswer::Started(Instance { id, epoch }))
            }
            TxnRequest::Add {
                range, mut more, ..
            } => {
                drop(self.delay.read().await);
                if self.has_fenced.load(Relaxed) {
                    return Err(WireError::refused(ErrorCode::ProducerFenced, "on purpose"));
                }
                more.retain(|_| !self.is_old.load(Relaxed));
                let ranges = [range].into_iter().chain(more.iter().map(|it| it.1));
                self.added.lock().push(ranges.collect());
                Ok(if more.is_empty() {
                    TxnAnswer::Done
                } else {
                    TxnAnswer::AddedAll
                })
            }
            TxnRequest::Commit(_) => Ok(TxnAnswer::Done),
            other => panic!("{other:?} is not in the double"),
        }
    }
}
