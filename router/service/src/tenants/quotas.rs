//! The byte rates of all principals at this router (ADR 73). Each router counts by itself.

use seamlog_service::throttle::{Throttle, Throttles};
use seamlog_wire::policy::Policy;
use std::sync::Arc;
use tokio::time::Instant;

/// After a pause, a principal may use this much time's worth of its rate at once. Such a burst
/// delays other clients.
const BURST_US: u64 = 100_000;
/// What a principal with a `producer_byte_rate` may write to the logs of groups.
const GROUP_WRITE_BYTES_PER_S: u64 = 1 << 20;
/// The same for reads. Each member reads what all members write.
const GROUP_READ_BYTES_PER_S: u64 = 8 << 20;
/// The quota charge for a request, on top of its size. Each call to a node or to metad costs this.
pub const REQUEST_BYTES: usize = 8 << 10;
/// The charge to the request quota for a tail whose client leaves before the first records. A node
/// has read a message for that tail, which the read quota never counts.
pub const WASTED_READ_BYTES: usize = 8 * REQUEST_BYTES;
/// The least charge for a read from the bucket, because a node fetches a whole block for it.
pub const COLD_READ_BYTES: usize = 256 << 10;
/// The burst for requests. It is long, because a starting client opens a stream for each of its
/// ranges at once.
const REQUEST_BURST_US: u64 = 10_000_000;

/// Returns the bytes that a slow decompression yields in the time since `began`. A client pays at
/// least these, because it can make a batch that takes long and yields nothing.
pub fn bytes_worth(began: Instant) -> u64 {
    const BYTES_PER_US: u64 = 32;
    began.elapsed().as_micros() as u64 * BYTES_PER_US
}

/// What a throttle counts. The logs of groups have their own, so that no heartbeat waits behind
/// records.
#[derive(Clone, Copy)]
pub enum Traffic {
    Write,
    Read,
    GroupWrite,
    GroupRead,
    /// Each native stream, and each Kafka request, except for the batches that count as writes.
    Request,
}

impl Traffic {
    const ALL: [Traffic; 5] = [
        Self::Write,
        Self::Read,
        Self::GroupWrite,
        Self::GroupRead,
        Self::Request,
    ];

    fn burst_us(self) -> u64 {
        match self {
            Traffic::Write | Traffic::Read | Traffic::GroupWrite | Traffic::GroupRead => BURST_US,
            Traffic::Request => REQUEST_BURST_US,
        }
    }

    fn rate(self, policy: &Policy, user: &str, request_bytes_per_s: u64) -> Option<u64> {
        let quota = policy.limits_of(user);
        match self {
            Traffic::Write => quota.producer_byte_rate,
            Traffic::Read => quota.consumer_byte_rate,
            Traffic::GroupWrite => quota.producer_byte_rate.and(Some(GROUP_WRITE_BYTES_PER_S)),
            Traffic::GroupRead => quota.consumer_byte_rate.and(Some(GROUP_READ_BYTES_PER_S)),
            Traffic::Request => {
                let higher = quota.producer_byte_rate.max(quota.consumer_byte_rate);
                higher.map(|rate| rate.max(request_bytes_per_s))
            }
        }
    }
}

/// The throttles for each kind of [`Traffic`].
pub struct Quotas {
    throttles: [Throttles; Traffic::ALL.len()],
    /// The least rate of [`Traffic::Request`].
    pub request_bytes_per_s: u64,
}

impl Default for Quotas {
    fn default() -> Self {
        Quotas {
            throttles: Traffic::ALL.map(|traffic| Throttles::new(traffic.burst_us())),
            request_bytes_per_s: 0,
        }
    }
}

impl Quotas {
    /// Returns the throttle that all such streams of `user` share.
    pub fn throttle(&self, policy: &Policy, user: &Arc<str>, traffic: Traffic) -> Arc<Throttle> {
        self.throttles[traffic as usize]
            .of(user, traffic.rate(policy, user, self.request_bytes_per_s))
    }

    /// Gives open streams the rates of a changed policy, so that no batch needs a look-up.
    pub fn follow(&self, policy: &Policy) {
        for traffic in Traffic::ALL {
            self.throttles[traffic as usize]
                .set_rates(|user| traffic.rate(policy, user, self.request_bytes_per_s));
        }
    }
}
