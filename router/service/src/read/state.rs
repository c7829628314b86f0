//! What all reads of a router share.

use super::feeds::Feeds;
use super::shared_call::SharedCalls;
use super::times::index::TimeIndexes;
use crate::cluster::state::Cluster;
use seamlog_wire::admin::TopicInfo;
use std::sync::Arc;

pub struct Reads {
    pub(super) cluster: Arc<Cluster>,
    pub feeds: Arc<Feeds>,
    pub times: TimeIndexes,
    /// Asks metad's leader for the heads of a topic. The answer is `None` if the call fails.
    pub(super) heads: Arc<SharedCalls<Option<Arc<TopicInfo>>>>,
}

impl Reads {
    pub fn new(cluster: Arc<Cluster>) -> Self {
        Reads {
            feeds: Arc::new(Feeds::new(cluster.clone())),
            times: TimeIndexes::new(cluster.clone()),
            heads: Arc::default(),
            cluster,
        }
    }
}
