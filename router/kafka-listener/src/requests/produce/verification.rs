//! Verifies the transactional batches of one request with one look at their transaction.

use crate::requests::context::Context;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::ProduceRequest;
use router_kafka_core::produce::Failure;
use router_kafka_core::txn::{not_added, write_error_of};
use router_service::VerifiedId;
use seamlog_wire::ErrorCode;
use seamlog_wire::batch::BatchHeader;
use seamlog_wire::txn::Instance;

/// The state of a Produce request's transactional id, or the failure to look it up. It is `None` if
/// the request names no such id, or has no transactional batch.
pub struct Verification(Option<Result<VerifiedId, Failure>>);

fn transactional_producer(batch: &[u8]) -> Option<Instance> {
    let header = BatchHeader::parse(batch).ok()?;
    let (id, epoch, _) = header.producer?;
    header.is_transactional.then_some(Instance { id, epoch })
}

impl Verification {
    pub async fn of(cx: &Context, id: Option<&str>, request: &ProduceRequest) -> Self {
        let Some(id) = id else {
            return Verification(None);
        };
        let mut writes = Vec::new();
        for topic in &request.topic_data {
            for data in &topic.partition_data {
                let by = data.records.as_deref().and_then(transactional_producer);
                writes.extend(by.map(|by| (by, topic.name.as_str(), data.index as u32)));
            }
        }
        if writes.is_empty() {
            return Verification(None);
        }
        let verified = Box::pin(cx.transactions.verify(&cx.session, id, &writes)).await;
        Verification(Some(verified.map_err(|cause| {
            let error = if cause.code == ErrorCode::InvalidArgument {
                ResponseError::InvalidProducerIdMapping
            } else {
                ResponseError::NotEnoughReplicas
            };
            Failure::new(error, cause.detail)
        })))
    }

    /// Fails if `batch` is transactional, and no open transaction has added its partition.
    pub fn check(&self, batch: &[u8], topic: &str, index: i32) -> Result<(), Failure> {
        let Some(verified) = &self.0 else {
            return Ok(());
        };
        let Some(by) = transactional_producer(batch) else {
            return Ok(());
        };
        let verified = verified.as_ref().map_err(Failure::clone)?;
        match verified.transaction_of((by, topic, index as u32)) {
            Ok(_) => Ok(()),
            Err(answer) => Err(not_added(write_error_of(answer))),
        }
    }
}
