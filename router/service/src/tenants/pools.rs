//! Lists a router's *pools*: the resources that its clients use together, such as memory and
//! threads. A *share* is the part of a pool that one principal may hold (ADR 69).

use crate::process::limits::RouterLimits;
use seamlog_service::metrics::Registry;
use seamlog_transport::pool::{Pool, Share};
use std::sync::Arc;

/// The most calls that a router has at metad for one principal.
const ADMIN_CALLS: usize = 64;

/// The router's pools, or one principal's shares of them.
pub struct Pools<T = Pool> {
    /// The sum of the next six pools.
    pub total: Arc<T>,
    /// The bytes of connections, and of what clients keep open: streams, cursors and Kafka groups.
    pub connections: Arc<T>,
    /// The bytes of native frames, from their header until their range takes them.
    pub frames: Arc<T>,
    /// The bytes of large Kafka requests and answers.
    pub kafka: Arc<T>,
    /// The bytes of unanswered appends.
    pub appends: Arc<T>,
    /// The bytes of records that tails have read and clients have not taken.
    pub reads: Arc<T>,
    /// The bytes of large messages that arrive from nodes, and of those that searches hold.
    pub(crate) feeds: Arc<T>,
    /// The unread bytes that QUIC may be buffering for clients. They count while memory is short.
    pub hidden: Arc<T>,
    pub(crate) tails: Arc<T>,
    pub(crate) admin_calls: Arc<T>,
    /// The blocking threads that decompress.
    pub threads: Arc<T>,
}

impl Pools {
    pub(crate) fn new(limits: &RouterLimits, registry: &Registry) -> Self {
        let sixteenths = |count: usize| limits.memory_bytes / 16 * count;
        let total = registry.pool("total", sixteenths(13));
        // As a principal's total grows, its readers wait first, and its connections fail last.
        let pool = |name: &str, limit: usize, ceiling: usize| {
            registry.show_pool(name, total.inner(limit, sixteenths(ceiling)))
        };
        Pools {
            connections: pool("connections", sixteenths(4), 13),
            frames: pool("frames", sixteenths(2), 12),
            kafka: pool("kafka", sixteenths(2), 12),
            appends: pool("appends", limits.append_bytes(), 12),
            reads: pool("reads", sixteenths(8), 10),
            feeds: pool("feeds", sixteenths(4), 11),
            total,
            hidden: registry.pool("hidden", sixteenths(4)),
            tails: registry.pool("tails", limits.tails),
            admin_calls: registry.pool("admin_calls", ADMIN_CALLS),
            threads: registry.pool("threads", limits.decompress_turns()),
        }
    }

    pub(crate) fn shares_of(&self, user: &Arc<str>) -> Arc<Pools<Share>> {
        Arc::new(Pools {
            total: self.total.share(user),
            connections: self.connections.share(user),
            frames: self.frames.share(user),
            kafka: self.kafka.share(user),
            appends: self.appends.share(user),
            reads: self.reads.share(user),
            feeds: self.feeds.share(user),
            hidden: self.hidden.share(user),
            tails: self.tails.share(user),
            admin_calls: self.admin_calls.share(user),
            threads: self.threads.share(user),
        })
    }
}
