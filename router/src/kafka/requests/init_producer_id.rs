//! Gives an idempotent producer a random id, which nobody stores, and refuses transactions.

use kafka_protocol::ResponseError;
use kafka_protocol::messages::{InitProducerIdRequest, InitProducerIdResponse, ProducerId};

/// A client that names its old id gets a new one too, and starts again at sequence 0.
pub fn init_producer_id(request: &InitProducerIdRequest) -> InitProducerIdResponse {
    let (error, id, epoch) = match &request.transactional_id {
        None => (0, rand::random::<i64>() & i64::MAX, 0),
        Some(name) if name.is_empty() => (ResponseError::InvalidRequest.code(), -1, -1),
        Some(_) => (
            ResponseError::TransactionalIdAuthorizationFailed.code(),
            -1,
            -1,
        ),
    };
    InitProducerIdResponse::default()
        .with_error_code(error)
        .with_producer_id(ProducerId(id))
        .with_producer_epoch(epoch)
}
