//! Gives an idempotent producer one of its principal's ids, and refuses transactions.

use crate::refusal::forbidden;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{InitProducerIdRequest, InitProducerIdResponse, ProducerId};
use router_service::Session;
use seam_wire::access::Resource;

/// A client that names its old id gets a new one too, and starts again at sequence 0.
pub fn init_producer_id(
    session: &Session,
    request: &InitProducerIdRequest,
) -> InitProducerIdResponse {
    let (error, id, epoch) = match &request.transactional_id {
        None => match session.new_producer_id() {
            Ok(id) => (0, id.0 as i64, 0),
            Err(error) => (forbidden(error, Resource::Cluster).0.code(), -1, -1),
        },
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
