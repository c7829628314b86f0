//! Checks a client's batch against the limits of the router and the settings of its topic.
//!
//! The router decompresses every batch, because all consumers must be able to read the log.

use crate::range::ActiveRange;
use bytes::Bytes;
use seam_wire::batch::{self, BatchError, BatchHeader, BatchLimits, Codec, ProducerStamp};

/// The largest compressed batch of a Kafka client that a network thread verifies.
const INLINE_BYTES: usize = 64 << 10;
/// A network thread passes such a batch on if its records exceed this size.
const INLINE_RECORD_BYTES: usize = 256 << 10;

/// A batch that may enter the log.
pub struct VerifiedBatch {
    pub(super) payload: Bytes,
    pub(super) producer: Option<ProducerStamp>,
}

/// Returns the present limits of `range`. The forwarder refuses the batches of a deleted topic.
fn limits_of(range: &ActiveRange) -> BatchLimits {
    let mut limits = range.router.limits.batch();
    if let Some(topic) = range.router.metadata.read().topic_of(range.id) {
        limits.max_record_bytes = topic.config.max_record_bytes as usize;
        limits.needs_keys = topic.config.cleanup.needs_keys();
    }
    limits
}

/// Accepts only the compressions that release 0.1.0 reads, so it needs no format level.
pub fn verify_native(range: &ActiveRange, payload: Bytes) -> Result<VerifiedBatch, BatchError> {
    if let Ok(header) = BatchHeader::parse(&payload)
        && !header.compression.is_native()
    {
        return Err(BatchError::NotNative(header.compression));
    }
    let producer = batch::verify_with(&payload, &limits_of(range))?.producer;
    Ok(VerifiedBatch { payload, producer })
}

/// Follows Kafka: the topic's size limit bounds the compressed batch and no single record, and a
/// wrong max timestamp is corrected.
pub async fn verify_kafka(
    range: &ActiveRange,
    payload: Bytes,
) -> Result<VerifiedBatch, BatchError> {
    let mut limits = limits_of(range);
    limits.max_batch_bytes = limits.max_batch_bytes.min(limits.max_record_bytes);
    limits.max_record_bytes = usize::MAX;
    let header = BatchHeader::parse(&payload)?;
    let inline = match header.compression {
        Codec::None => Some(batch::verify_and_mend(payload.clone(), &limits)),
        // Empty blocks make gzip slow, however small its input and its output are.
        Codec::Gzip => None,
        Codec::Snappy | Codec::Lz4 | Codec::Zstd => {
            // One request may hold thousands of batches, and a router may have one thread.
            tokio::task::yield_now().await;
            verify_if_small(&payload, limits)
        }
    };
    let payload = match inline {
        Some(result) => result?,
        None => {
            let turn = range.router.decompress_turns.clone().acquire_owned().await;
            let verified = seam_work::blocking(move || {
                let _turn = turn;
                batch::verify_and_mend(payload, &limits)
            });
            let cancelled = |_| BatchError::Decompress("the router stops".to_owned());
            verified.await.map_err(cancelled)??
        }
    };
    let producer = header.producer;
    Ok(VerifiedBatch { payload, producer })
}

/// Returns `None`, after little work, if the batch or its records are large.
fn verify_if_small(payload: &Bytes, mut limits: BatchLimits) -> Option<Result<Bytes, BatchError>> {
    limits.max_batch_bytes = limits.max_batch_bytes.min(INLINE_BYTES);
    limits.max_uncompressed_bytes = limits.max_uncompressed_bytes.min(INLINE_RECORD_BYTES);
    let result = batch::verify_and_mend(payload.clone(), &limits);
    (!matches!(result, Err(BatchError::TooLarge { .. }))).then_some(result)
}
