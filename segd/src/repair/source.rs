//! Reads this node's data of a sealed segment for a repair, its own or another node's. Any data
//! will do, even a corrupt copy or a replica that has lost records: the receiver verifies what it
//! gets.

use super::Repairs;
use crate::store::{ReadError, Store};
use seamlog_wire::fetch::{Fetch, Fetched, Wanted};
use seamlog_wire::frame::Frame;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Repairs {
    /// Answers a request from this node's disk, without a rate limit. Data with another range or
    /// start counts as none. Fails until metad has admitted the node, but not for corruption.
    pub async fn read_local(&self, request: Frame<Fetch>) -> anyhow::Result<Frame<Fetched>> {
        anyhow::ensure!(
            self.is_admitted.load(Ordering::Relaxed),
            "metad has not admitted it yet"
        );
        let store = Arc::clone(&self.store);
        Ok(seamlog_work::blocking(move || read(&store, request)).await??)
    }
}

fn read(store: &Store, request: Frame<Fetch>) -> Result<Frame<Fetched>, ReadError> {
    let segment = request.segment;
    let expected = (request.range, request.msg.start);
    let is_foreign = store
        .origin(segment)
        .is_some_and(|origin| origin != expected);
    Ok(match request.msg.wanted {
        Wanted::Table => Frame::new(Fetched::Table(
            store.try_table(segment)?.filter(|_| !is_foreign),
        )),
        Wanted::Batches { .. } if is_foreign => Frame::new(Fetched::Batches),
        Wanted::Batches { offsets, max_bytes } => {
            let found =
                store.read_sound(segment, offsets.start, offsets.end, max_bytes as usize)?;
            Frame::new(Fetched::Batches).payload(found.unwrap_or_default().2)
        }
    })
}
