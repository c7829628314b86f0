//! Keeps clients from using `__consumer_offsets`, in which Kafka keeps the commits of all groups.
//!
//! Metadata shows the topic, because some clients wait until it exists. A monitor that could read
//! it would see no group, and so would never raise an alert.

use kafka_protocol::ResponseError;
use router_service::Session;
use std::sync::Once;

pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// Refuses a fetch from that topic, with an error that every client shows to its user.
pub fn check_fetch(session: &Session, topic: &str) -> Result<(), ResponseError> {
    static WARNING: Once = Once::new();
    if topic != OFFSETS_TOPIC {
        return Ok(());
    }
    WARNING.call_once(|| {
        tracing::warn!(
            principal = %session.principal().user,
            "refused to serve {OFFSETS_TOPIC}, which holds no commits; use a monitor that sends \
             OffsetFetch, or `seam group describe`; logged only once"
        );
    });
    Err(ResponseError::TopicAuthorizationFailed)
}
