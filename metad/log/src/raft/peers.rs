//! Connections to the other members, which are opened early and kept open.
//!
//! An election needs votes within its timeout. On a slow link, a new TCP and TLS connection would
//! cost three extra round trips. So each member pings the others, which also measures round trips.

use super::settings::{RaftMember, RaftSettings};
use seam_grpc::RaftMessage;
use seam_grpc::raft_client::RaftClient;
use seam_transport::grpc::Channel;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Returns a channel to a member. The channel must connect on first use and reconnect by itself.
pub type Dialer = Arc<dyn Fn(&RaftMember) -> Channel + Send + Sync>;

/// The size limit of one gRPC message between members.
pub const MESSAGE_BYTES: usize = 16 << 20;
/// The interval between pings.
const PING_INTERVAL: Duration = Duration::from_secs(1);

/// Another member, with three separate connections to it.
pub struct RaftPeer {
    pub member: RaftMember,
    /// For votes and log entries.
    pub control: RaftClient<Channel>,
    /// For heartbeats, which must not queue behind entries.
    pub heartbeats: RaftClient<Channel>,
    /// For snapshots, which must not delay anything else.
    pub snapshots: RaftClient<Channel>,
    /// The round trip of the last answered ping, or 0 before the first.
    round_trip_us: AtomicU64,
}

impl RaftPeer {
    /// Returns the round trip of the last answered ping, or 0 before the first.
    pub fn round_trip_us(&self) -> u64 {
        self.round_trip_us.load(Ordering::Relaxed)
    }

    /// Sends an empty pre-vote, which the member only echoes. Returns true if it answered.
    async fn ping(&self, mut client: RaftClient<Channel>) -> bool {
        let (peer, started) = (&self.member.name, Instant::now());
        let call = client.pre_vote(RaftMessage::default());
        let answer = tokio::time::timeout(PING_INTERVAL * 5, call).await;
        if !matches!(answer, Ok(Ok(_))) {
            tracing::debug!(%peer, ?answer, "a ping to a metadata member failed");
            return false;
        }
        let micros = u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
        self.round_trip_us.store(micros, Ordering::Relaxed);
        true
    }

    /// Pings the control and heartbeat connections forever. Logs when the member becomes reachable
    /// or unreachable, and when its round trip exceeds the `heartbeat` interval.
    pub async fn keep_warm(self: Arc<Self>, heartbeat: Duration) {
        let peer = &self.member.name;
        let (mut was_reachable, mut was_slow) = (true, false);
        loop {
            let control = self.ping(self.control.clone());
            let (reachable, _) = tokio::join!(control, self.ping(self.heartbeats.clone()));
            match (was_reachable, reachable) {
                (true, false) => tracing::warn!(%peer, "a metadata member is unreachable"),
                (false, true) => tracing::info!(%peer, "a metadata member is reachable again"),
                _ => {}
            }
            let round_trip = Duration::from_micros(self.round_trip_us());
            if round_trip > heartbeat && !was_slow {
                tracing::warn!(
                    %peer, ?round_trip, ?heartbeat,
                    "the round trip exceeds heartbeat_ms: an idle leader will lose its lease; \
                     raise timing.heartbeat_ms"
                );
            }
            (was_reachable, was_slow) = (reachable, round_trip > heartbeat);
            tokio::time::sleep(PING_INTERVAL).await;
        }
    }
}

/// All members except this one. Clones share the connections.
#[derive(Clone)]
pub struct Peers {
    pub by_id: BTreeMap<u64, Arc<RaftPeer>>,
    /// How long an append may stay unanswered before its stream is abandoned. Equals
    /// `election_max_ms`.
    pub append_timeout: Duration,
}

impl Peers {
    /// Creates the channels to the other members, without connecting yet.
    pub fn new(settings: &RaftSettings, dial: &Dialer) -> Self {
        let others = settings.members.iter().filter(|m| m.id != settings.id);
        let by_id = others.map(|member| {
            let client = || {
                RaftClient::new(dial(member))
                    .max_decoding_message_size(MESSAGE_BYTES)
                    .max_encoding_message_size(MESSAGE_BYTES)
            };
            let peer = RaftPeer {
                member: member.clone(),
                control: client(),
                heartbeats: client(),
                snapshots: client(),
                round_trip_us: AtomicU64::new(0),
            };
            (member.id, Arc::new(peer))
        });
        Peers {
            by_id: by_id.collect(),
            append_timeout: Duration::from_millis(settings.timing.election_max_ms),
        }
    }

    /// Returns the other members, reachable or not, in id order.
    pub fn all(&self) -> impl Iterator<Item = &Arc<RaftPeer>> {
        self.by_id.values()
    }
}
