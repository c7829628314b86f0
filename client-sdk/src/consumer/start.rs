//! Pins a start to the end that its range has now.
//!
//! A consumer reads only while the application polls it. `Latest` and `Last` count from the end, so
//! they would otherwise skip what is written between the call that names them and the first poll.

use super::topic::TopicSource;
use super::{ReadFrom, seek};
use futures::{StreamExt, TryStreamExt, stream};
use seamlog_wire::{Offset, WireError};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// How many ranges' ends a consumer asks for at once.
const CONCURRENT_QUERIES: usize = 64;

/// A start whose meaning no later write changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Start {
    At(ReadFrom),
    /// The last `count` records before the offset `end`.
    Last {
        count: u64,
        end: Offset,
    },
}

impl Start {
    /// Pins `from` in each of `ranges`, and returns the starts by range index. Only `Latest` and
    /// `Last` need a router, which gets `request_timeout_ms` for each range.
    pub async fn pin_all(
        source: &TopicSource,
        ranges: Range<u32>,
        from: ReadFrom,
    ) -> Result<BTreeMap<u32, Start>, WireError> {
        let pin = |range| async move { Ok((range, Start::pin(source, range, from).await?)) };
        let starts = stream::iter(ranges).map(pin).buffered(CONCURRENT_QUERIES);
        starts.try_collect().await
    }

    /// Like [`Self::pin_all`], for one range.
    pub async fn pin(source: &TopicSource, range: u32, from: ReadFrom) -> Result<Start, WireError> {
        let end = async {
            let query = source.query(range, source.request_timeout);
            // Unread records may fill the window of the consumer's own connection.
            let (_, ends) = query.run(&source.client_connector).await?;
            Ok::<_, WireError>(source.end_of(ends))
        };
        Ok(match from {
            ReadFrom::Latest => Start::At(ReadFrom::Offset(end.await?)),
            ReadFrom::Last(count) => {
                let end = end.await?;
                Start::Last { count, end }
            }
            ReadFrom::Earliest
            | ReadFrom::Offset(_)
            | ReadFrom::ArrivalTime(_)
            | ReadFrom::RecordTime(_) => Start::At(from),
        })
    }

    /// Returns the first offset to read. Retries as [`seek::resolve`] does.
    pub async fn offset(self, source: &Arc<TopicSource>, range: u32) -> Result<Offset, WireError> {
        match self {
            Start::At(from) => seek::resolve(source, range, from).await,
            Start::Last { count, end } => seek::last_before(source, range, count, end).await,
        }
    }
}
