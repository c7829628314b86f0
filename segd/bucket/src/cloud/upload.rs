//! Puts an object with one request, or in parts if it is large. The caller's task only cuts its
//! pieces into parts, and copies no byte.

use super::Cloud;
use super::client::Signing;
use crate::{Pieces, StoreError};
use bytes::Bytes;
use futures::TryStreamExt;
use futures::stream::FuturesUnordered;
use object_store::path::Path;
use object_store::{MultipartUpload, ObjectStoreExt, PutPayload};
use tokio::runtime::Handle;

const PART_BYTES: usize = 8 << 20;
/// The number of parts that are being uploaded while the next one fills.
const IN_FLIGHT: usize = 2;
/// The limit of S3 and of Google Cloud Storage.
const MOST_PARTS: usize = 10_000;

/// Returns the size of a part. Parts grow only beyond 64 GiB, because they take memory and some
/// servers want them equal. They then double every 256 parts, which allows 600 GiB in all.
fn part_bytes(index: usize) -> usize {
    const EQUAL_PARTS: usize = 8192;
    PART_BYTES
        << index
            .checked_sub(EQUAL_PARTS)
            .map_or(0, |later| 1 + later / 256)
}

pub(super) async fn put(cloud: &Cloud, path: Path, pieces: Pieces<'_>) -> Result<(), StoreError> {
    let mut parts = Parts {
        pieces,
        rest: Bytes::new(),
        count: 0,
        has_ended: false,
    };
    let mut part = parts.cut().await?;
    if parts.has_ended {
        let put = cloud.run(|client| async move {
            let put = client.store(Signing::Signed).await?.put(&path, part).await;
            put.map(drop).map_err(|error| client.failed(&error))
        });
        return put.await;
    }

    let handle = cloud.handle.clone();
    let start = cloud.run(|client| async move {
        let started = client
            .store(Signing::Signed)
            .await?
            .put_multipart(&path)
            .await;
        let open = Some(started.map_err(|error| client.failed(&error))?);
        Ok(Upload { open, handle })
    });
    let mut upload = start.await?;
    let mut in_flight = FuturesUnordered::new();
    loop {
        if in_flight.len() == IN_FLIGHT {
            in_flight.try_next().await?;
        }
        let sent = upload.open().put_part(part);
        in_flight.push(
            cloud.run(|client| async move { sent.await.map_err(|error| client.failed(&error)) }),
        );
        if parts.has_ended {
            break;
        }
        part = parts.cut().await?;
    }
    in_flight.try_collect::<()>().await?;
    let complete = cloud.run(|client| async move {
        let completed = upload.open().complete().await;
        completed.map_err(|error| client.failed(&error))?;
        upload.keep();
        Ok(())
    });
    complete.await
}

struct Parts<'a> {
    pieces: Pieces<'a>,
    /// The rest of the piece that did not fit into the previous part.
    rest: Bytes,
    count: usize,
    /// Whether the parts so far are the whole object.
    has_ended: bool,
}

impl Parts<'_> {
    async fn cut(&mut self) -> Result<PutPayload, StoreError> {
        if self.count == MOST_PARTS {
            let reason = "the object needs more parts than a bucket allows: use smaller segments";
            return Err(StoreError::Failed(reason.to_owned()));
        }
        let mut room = part_bytes(self.count);
        self.count += 1;
        let mut part = Vec::new();
        // A full part waits for the next byte, which tells whether it is the last one.
        while !self.has_ended && (room > 0 || self.rest.is_empty()) {
            if self.rest.is_empty() {
                let piece = self.pieces.try_next().await?;
                self.has_ended = piece.is_none();
                self.rest = piece.unwrap_or_default();
            } else {
                let taken = room.min(self.rest.len());
                part.push(self.rest.split_to(taken));
                room -= taken;
            }
        }
        Ok(PutPayload::from_iter(part))
    }
}

/// An upload in parts. Dropping it aborts it, since a bucket keeps and bills unfinished parts.
struct Upload {
    open: Option<Box<dyn MultipartUpload>>,
    handle: Handle,
}

impl Upload {
    fn open(&mut self) -> &mut dyn MultipartUpload {
        self.open.as_deref_mut().expect("only its end takes it")
    }

    fn keep(mut self) {
        self.open = None;
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if let Some(mut open) = self.open.take() {
            // If this fails too, only a lifecycle rule of the bucket removes the parts.
            self.handle
                .spawn(seamlog_work::task(async move { drop(open.abort().await) }));
        }
    }
}

#[test]
fn the_parts_hold_600_gib_and_none_exceeds_the_limit_of_a_cloud() {
    assert_eq!(part_bytes((64 << 30) / PART_BYTES - 1), PART_BYTES);
    assert!((0..MOST_PARTS).map(part_bytes).sum::<usize>() >= 600 << 30);
    assert!(part_bytes(MOST_PARTS - 1) <= 4000 << 20);
}
