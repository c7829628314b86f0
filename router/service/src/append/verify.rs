//! Checks a client's batch against the limits of the router and the settings of its topic.
//!
//! The router decompresses every batch, because all consumers must be able to read the log.

use super::range::ActiveRange;
use crate::tenants::quotas::bytes_worth;
use crate::tenants::unpack::{UnpackError, unpack};
use bytes::Bytes;
use seamlog_service::memory_limit::MemoryLimit;
use seamlog_service::throttle::Throttle;
use seamlog_transport::pool::Share;
use seamlog_wire::batch::{
    self, BATCH_HEADER_LEN, BatchError, BatchHeader, BatchLimits, Codec, ProducerStamp,
};
use seamlog_wire::topic::Timestamps;
use std::sync::Arc;
use tokio::time::Instant;

/// The largest compressed batch that a network thread verifies.
const INLINE_BYTES: usize = 64 << 10;
/// A network thread hands a batch to a blocking thread if it expands by more than this factor. So a
/// client can use a network thread only in proportion to the bytes that it sends.
const INLINE_EXPANSION: usize = 16;
/// The bounds of the decompressed size at which a network thread hands a batch over.
const MIN_INLINE_RECORD_BYTES: usize = 16 << 10;
const MAX_INLINE_RECORD_BYTES: usize = 256 << 10;

/// A batch that may enter the log.
pub struct VerifiedBatch {
    pub(crate) payload: Bytes,
    pub(crate) producer: Option<ProducerStamp>,
    pub(crate) is_transactional: bool,
    pub(crate) timestamps: Timestamps,
}

/// Returns the current settings of `range`. The forwarder refuses the batches of a deleted topic.
fn settings_of(range: &ActiveRange) -> (BatchLimits, Timestamps) {
    let mut limits = range.cluster.process.limits.batch();
    let mut timestamps = Timestamps::default();
    if let Some(topic) = range.cluster.metadata.read().topic_of(range.id) {
        limits.max_record_bytes = topic.config.max_record_bytes as usize;
        limits.needs_keys = topic.config.cleanup.needs_keys();
        timestamps = topic.config.timestamps;
    }
    (limits, timestamps)
}

/// Accepts only the compressions that the SDK writes.
pub async fn verify_native(
    range: &ActiveRange,
    threads: &Arc<Share>,
    throttle: &Arc<Throttle>,
    payload: Bytes,
) -> Result<VerifiedBatch, UnpackError> {
    // The check reports an invalid header.
    let codec = BatchHeader::parse(&payload).map_or(Codec::None, |header| header.compression);
    if !codec.is_native() {
        return Err(BatchError::NotNative(codec).into());
    }
    let check: Check<BatchHeader> =
        |payload, limits, size| batch::verify_measured(payload, limits, size);
    let ((limits, timestamps), memory) = (settings_of(range), &range.cluster.process.memory);
    let header = run(check, codec, &payload, limits, memory, threads, throttle).await?;
    Ok(VerifiedBatch {
        payload,
        producer: header.producer,
        is_transactional: header.is_transactional,
        timestamps,
    })
}

/// Follows Kafka: the topic's size limit bounds the compressed batch and no single record, and a
/// wrong max timestamp is corrected.
pub async fn verify_kafka(
    range: &ActiveRange,
    threads: &Arc<Share>,
    throttle: &Arc<Throttle>,
    payload: Bytes,
) -> Result<VerifiedBatch, UnpackError> {
    let (mut limits, timestamps) = settings_of(range);
    limits.max_batch_bytes = limits.max_batch_bytes.min(limits.max_record_bytes);
    limits.max_record_bytes = usize::MAX;
    let header = BatchHeader::parse(&payload)?;
    if header.compression != Codec::None {
        // One request may hold thousands of batches, and a router may have one thread.
        tokio::task::yield_now().await;
    }
    let check: Check<Bytes> =
        |payload, limits, size| batch::verify_and_mend(payload.clone(), limits, size);
    let payload = run(
        check,
        header.compression,
        &payload,
        limits,
        &range.cluster.process.memory,
        threads,
        throttle,
    )
    .await?;
    Ok(VerifiedBatch {
        payload,
        producer: header.producer,
        is_transactional: header.is_transactional,
        timestamps,
    })
}

type Check<T> = fn(&Bytes, &BatchLimits, &mut usize) -> Result<T, BatchError>;

/// Runs `check` on this thread if that is quick, and otherwise on one of the principal's `threads`.
/// Charges `throttle` for the bytes that decompression adds, even if the caller leaves meanwhile.
async fn run<T: Send + 'static>(
    check: Check<T>,
    codec: Codec,
    payload: &Bytes,
    limits: BatchLimits,
    memory: &MemoryLimit,
    threads: &Arc<Share>,
    throttle: &Arc<Throttle>,
) -> Result<T, UnpackError> {
    if codec == Codec::None {
        return Ok(check(payload, &limits, &mut 0)?);
    }
    let mut unpacked_bytes = 0usize;
    if payload.len() <= INLINE_BYTES && codec.stops_early(&payload[BATCH_HEADER_LEN..]) {
        let most = payload.len() * INLINE_EXPANSION;
        let most = most.clamp(MIN_INLINE_RECORD_BYTES, MAX_INLINE_RECORD_BYTES);
        let narrow = BatchLimits {
            max_uncompressed_bytes: limits.max_uncompressed_bytes.min(most),
            ..limits
        };
        let result = check(payload, &narrow, &mut unpacked_bytes);
        if !matches!(result, Err(BatchError::TooLarge { .. })) {
            throttle.charge(unpacked_bytes.saturating_sub(payload.len()) as u64);
            return Ok(result?);
        }
    }
    let payload = payload.clone();
    let throttle = throttle.clone();
    unpack(memory, threads, limits, move |limits| {
        let began = Instant::now();
        let result = check(&payload, limits, &mut unpacked_bytes);
        let cost = bytes_worth(began).max(unpacked_bytes as u64);
        throttle.charge(cost.saturating_sub(payload.len() as u64));
        result
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use seamlog_transport::pool::Pool;
    use seamlog_wire::batch::{BatchBuilder, Compression};

    fn plenty() -> MemoryLimit {
        MemoryLimit::start(
            1 << 40,
            "",
            &seamlog_service::metrics::Registry::new("test"),
        )
    }

    async fn verify_zeros(bytes: usize, threads: &Arc<Share>) {
        let mut builder = BatchBuilder::new(Compression::Lz4, None);
        builder
            .push(1, None, Some(&vec![0; bytes]), &[])
            .expect("it fits");
        let payload = builder.build().expect("it has a record");
        let check: Check<BatchHeader> =
            |payload, limits, size| batch::verify_measured(payload, limits, size);
        let unlimited = seamlog_service::throttle::Throttles::new(0).of(&"any".into(), None);
        let memory = plenty();
        let verified = run(
            check,
            Codec::Lz4,
            &payload,
            BatchLimits::default(),
            &memory,
            threads,
            &unlimited,
        );
        verified.await.expect("it is valid");
    }

    #[tokio::test]
    async fn only_a_batch_that_expands_much_waits_and_only_for_its_own_principal() {
        let pool = Pool::new(1);
        let (noisy, gentle) = (pool.share(&"noisy".into()), pool.share(&"gentle".into()));
        let turn = noisy.force(1);
        let mut bomb = std::pin::pin!(verify_zeros(100_000, &noisy));
        assert!(bomb.as_mut().now_or_never().is_none() && noisy.has_waiters());
        assert!(verify_zeros(1_000, &noisy).now_or_never().is_some());
        verify_zeros(100_000, &gentle).await;
        drop(turn);
        bomb.await;
    }

    #[tokio::test]
    async fn a_slow_batch_that_yields_nothing_counts_by_its_time() {
        let slow: Check<()> = |_, _, _| {
            std::thread::sleep(std::time::Duration::from_millis(1));
            Ok(())
        };
        let user = "any".into();
        let limits = BatchLimits::default();
        let throttle = seamlog_service::throttle::Throttles::new(0).of(&user, Some(1));
        let payload = vec![0; BATCH_HEADER_LEN].into();
        let threads = Pool::new(1).share(&user);
        let memory = plenty();
        let verified = run(
            slow,
            Codec::Gzip,
            &payload,
            limits,
            &memory,
            &threads,
            &throttle,
        );
        verified.await.expect("the check passes");
        assert!(throttle.delay().as_secs() > 30_000);
    }
}
