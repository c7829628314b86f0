//! Reads a whole object from the bucket, bypassing all caches, and compares it with its digest.

use super::envelopes::{Envelopes, Source};
use super::{Bucket, ObjectError};
use crate::store::{Contents, Index, Layout, Stretches};
use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;
use seamlog_wire::Offset;
use seamlog_wire::bucket::ObjectName;
use seamlog_wire::copies::Digest;
use seamlog_wire::table::TableSnapshot;
use segd_core::pace::Lane;

/// The size of one get.
const BLOCK_BYTES: u64 = 4 << 20;
/// The number of gets that run at once.
const GETS: usize = 3;
/// The check yields to other tasks, and to appends, after this many bytes.
const STEP_BYTES: u64 = 256 << 10;

/// Gets the blocks of one object, some of them ahead.
struct Download<'a> {
    bucket: &'a Bucket,
    path: &'a str,
    /// The size of the object.
    bytes: u64,
    /// The newest block that has arrived, with its number.
    block: Option<(u64, Bytes)>,
    /// The running gets of the blocks after that one.
    ahead: FuturesOrdered<BoxFuture<'a, Result<Bytes, ObjectError>>>,
}

impl Source for Download<'_> {
    async fn bytes_at(&mut self, position: u64) -> Result<Bytes, ObjectError> {
        let number = position / BLOCK_BYTES;
        let inside = (position % BLOCK_BYTES) as usize;
        match self.block.take() {
            Some((known, block)) if known == number => {
                return Ok(self.block.insert((known, block)).1.slice(inside..));
            }
            Some((known, _)) if known + 1 == number => {}
            Some(_) | None => self.ahead = FuturesOrdered::new(),
        }
        for start in
            (number + self.ahead.len() as u64..number + GETS as u64).map(|it| it * BLOCK_BYTES)
        {
            if start < self.bytes {
                let bytes = start..self.bytes.min(start + BLOCK_BYTES);
                self.ahead
                    .push_back(Box::pin(self.bucket.remote.get(self.path, bytes)));
            }
        }
        let block = self
            .ahead
            .next()
            .await
            .expect("the position lies inside the object")?;
        Ok(self.block.insert((number, block)).1.slice(inside..))
    }
}

impl Bucket {
    /// Reads the object of a segment that ends at `end`, and returns what its batches amount to
    /// and the layout of its footer. Fails unless both are sound, and agree with each other.
    pub(super) async fn scan(
        &self,
        name: &ObjectName,
        bytes: u64,
        end: Offset,
        lane: Lane,
    ) -> Result<(Contents, Layout), ObjectError> {
        let _turn = self
            .transfer_turn(bytes.min(BLOCK_BYTES * GETS as u64))
            .await;
        let path = name.path(self.seen()?.cluster);
        let download = Download {
            bucket: self,
            path: &path,
            bytes,
            block: None,
            ahead: FuturesOrdered::new(),
        };
        let mut envelopes = Envelopes::new(download, name.segment, bytes);
        let mut contents = Contents::default();
        let mut from = name.start;
        let mut paced = 0;
        while from < end {
            let batch = envelopes.next_batch().await?;
            if batch.base != from || batch.next > end {
                return Err(ObjectError::Corrupt(format!("it lacks offset {from}")));
            }
            contents.add(&batch.bytes, batch.position);
            from = batch.next;
            if envelopes.position() >= paced + STEP_BYTES {
                let step =
                    envelopes.position() - std::mem::replace(&mut paced, envelopes.position());
                self.pace(lane, step as usize).await;
                tokio::task::yield_now().await;
            }
        }
        let summary = envelopes.summary().await?;
        if (summary.start, summary.digest) != (name.start, contents.digest) {
            return Err(ObjectError::corrupt("it does not match its footer"));
        }
        let layout = summary.layout;
        envelopes.piece::<Index>(layout.index_at).await?;
        envelopes
            .piece::<Option<TableSnapshot>>(layout.table_at)
            .await?;
        if let Some(position) = layout.times_at {
            envelopes.piece::<Stretches>(position).await?;
        }
        Ok((contents, layout))
    }

    /// Like [`Self::scan`], and fails unless the batches have `digest`. Returns the position of the
    /// footer and the largest timestamp.
    pub(super) async fn check(
        &self,
        name: &ObjectName,
        bytes: u64,
        (end, digest): (Offset, Digest),
        lane: Lane,
    ) -> Result<(u64, i64), ObjectError> {
        let (contents, layout) = self.scan(name, bytes, end, lane).await?;
        if contents.digest != digest {
            return Err(ObjectError::corrupt("it has other records than metad's"));
        }
        let times = contents.times.stretches.iter().map(|(_, ms)| *ms);
        Ok((layout.index_at, times.max().unwrap_or(i64::MIN)))
    }
}
