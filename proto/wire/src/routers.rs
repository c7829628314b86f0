//! The routers that serve Kafka clients, which know them as brokers (ADR 58).
//!
//! metad stores their ids and addresses. It does not track their health: the routers learn from
//! each other's heartbeats and check-ins which of them run, and what each reaches (ADR 86). Routers
//! without a Kafka listener check in too, so that clients learn all loads (ADR 94).

use crate::frame::{Family, Message};
use crate::roll::RollPause;
use crate::{NodeId, RangeId, SegmentId};
use serde::{Deserialize, Serialize};

/// What a router with a Kafka listener tells metad about itself.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RouterRegistration {
    /// The name in the router's certificate, such as `router-1`.
    pub name: String,
    /// The QUIC address that other routers dial, as `host:port`.
    pub addr: String,
    /// The host that Kafka clients dial. An IPv6 address has no brackets.
    pub kafka_host: String,
    pub kafka_port: u16,
    /// The further listeners. The list is empty below format level 5.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub listeners: Vec<KafkaListener>,
}

/// A further listener of a router. Its clients dial the listeners of this name at all routers.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KafkaListener {
    pub name: String,
    /// The host that its clients dial. An IPv6 address has no brackets.
    pub host: String,
    pub port: u16,
}

impl KafkaListener {
    /// The most further listeners of one router.
    pub const MAX: usize = 7;

    /// Returns the address that its clients dial, as `host:port`.
    pub fn addr(&self) -> String {
        join_addr(&self.host, self.port)
    }
}

fn join_addr(host: &str, port: u16) -> String {
    if host.contains(':') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

impl RouterRegistration {
    /// Returns the router's entry in the registry, under the broker id `id`.
    pub fn with_id(&self, id: u32) -> RouterView {
        RouterView {
            id,
            name: self.name.clone(),
            addr: self.addr.clone(),
            kafka_host: self.kafka_host.clone(),
            kafka_port: self.kafka_port,
            listeners: self.listeners.clone(),
        }
    }
}

/// A router that has registered to serve Kafka clients. It need not be running.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RouterView {
    /// The broker id, from 1 to `i32::MAX`. The name keeps it until the router is removed.
    pub id: u32,
    /// The name in the router's certificate, such as `router-1`.
    pub name: String,
    /// The QUIC address that other routers dial, as `host:port`.
    pub addr: String,
    /// The host that Kafka clients dial. An IPv6 address has no brackets.
    pub kafka_host: String,
    /// The TCP port that Kafka clients dial.
    pub kafka_port: u16,
    /// The further listeners, by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub listeners: Vec<KafkaListener>,
}

impl RouterView {
    /// Returns the address that Kafka clients dial, as `host:port`.
    pub fn kafka_addr(&self) -> String {
        join_addr(&self.kafka_host, self.kafka_port)
    }

    /// Returns the host and the port of the further listener with this name, or for `None` those
    /// of the first listener. Returns `None` if the router has no such listener.
    pub fn endpoint(&self, listener: Option<&str>) -> Option<(&str, u16)> {
        let Some(name) = listener else {
            return Some((&self.kafka_host, self.kafka_port));
        };
        let found = self.listeners.iter().find(|it| it.name == name)?;
        Some((&found.host, found.port))
    }
}

/// The message that each end of a connection between two routers repeats on a stream of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RouterHeartbeat {
    /// The router with this name serves Kafka clients.
    Serving {
        name: String,
        /// The version of the router's metadata.
        #[serde(default)]
        version: u64,
        #[serde(default)]
        contacts: Option<Contacts>,
        #[serde(default)]
        zone: Option<String>,
    },
}

impl Message for RouterHeartbeat {
    const FAMILY: Family = Family::RouterHeartbeat;
}

/// A service that a router needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Upstream {
    /// metad's leader.
    Metad,
    Node(NodeId),
}

/// What a router does not reach. Both lists are sorted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contacts {
    /// These do not answer the router now. They may be down.
    pub silent: Vec<Upstream>,
    /// These have been silent for seconds in which another router has reached them.
    pub lost: Vec<Upstream>,
}

/// A router has not reached a running process for seconds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RouterCut {
    /// The router's name.
    pub router: String,
    /// What it does not reach.
    pub from: CutFrom,
}

/// The other end of a [`RouterCut`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CutFrom {
    /// metad's leader.
    Metad,
    /// The node with this name.
    Node(String),
    /// The router with this name.
    Router(String),
}

/// Where a running router is, and what it has carried in the last two seconds, in both protocols.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouterLoad {
    /// The name in the router's certificate, such as `router-1`.
    pub name: String,
    pub zone: String,
    /// The router's QUIC address, as `host:port`. `None` if its settings do not tell it.
    pub addr: Option<String>,
    /// The rate of the batches that producers send to the router.
    pub write_bytes_per_s: u64,
    /// The rate of the batches that the router sends to consumers.
    pub read_bytes_per_s: u64,
    /// The number of client connections that carry about 8 KiB a second or more.
    pub busy_connections: u32,
    /// False while the router does not reach all live nodes. No client moves to it then.
    pub takes_clients: bool,
    /// How full the memory for the commits of finished transactional ids is, in the fullest range
    /// that the router coordinates. At 100 it forgets commits before their seventh day.
    #[serde(default, skip_serializing_if = "crate::codec::is_default")]
    pub commit_memory_percent: u8,
    /// Set while the router's last attempt to get the keys of its identity provider has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer_failure: Option<IssuerFailure>,
}

/// Why a router does not get the keys that sign tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssuerFailure {
    /// The setting `oidc.issuer`.
    pub issuer: String,
    pub error: String,
    /// For how long the router still takes tokens under the keys that it has; 0 if it takes none.
    pub keys_left_s: u64,
}

impl RouterLoad {
    /// Returns the rate of writes and reads together.
    pub fn bytes_per_s(&self) -> u64 {
        self.write_bytes_per_s.saturating_add(self.read_bytes_per_s)
    }
}

/// What a router tells metad's leader twice a second.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckIn {
    pub router: String,
    pub contacts: Contacts,
    /// The router's own cuts, and those of other routers that cannot tell metad.
    pub cuts: Vec<RouterCut>,
    /// Asks for the check-ins of the routers with these names, whose heartbeats are missing.
    pub unheard: Vec<String>,
    /// Asks for a page of the ranges from this id on. Only a router with a Kafka listener does.
    pub ranges_from: Option<RangeId>,
    #[serde(default)]
    pub load: Option<RouterLoad>,
    /// Asks for the loads of all routers.
    #[serde(default)]
    pub wants_loads: bool,
    /// The nodes whose TCP port this router does not reach, although they answer on QUIC.
    #[serde(default)]
    pub bulk_cuts: Vec<RouterCut>,
    /// The pauses that the router has measured since its last check-in, each with the roll's new
    /// segment. metad takes at most [`CheckIn::MAX_PAUSES`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pauses: Vec<(SegmentId, RollPause)>,
}

impl CheckIn {
    pub const MAX_PAUSES: usize = 1024;
}

/// The answer to a [`CheckIn`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckedIn {
    /// Those of the unheard routers that have checked in lately.
    pub routers: Vec<RelayedRouter>,
    pub ranges: RangePage,
    /// The loads of all routers that have checked in lately, if the check-in has asked for them.
    #[serde(default)]
    pub loads: Option<Vec<RouterLoad>>,
}

/// The last check-in of another router.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayedRouter {
    pub name: String,
    pub contacts: Contacts,
    pub age_ms: u64,
}

/// The state of the copies in a span of range ids.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangePage {
    /// The span's other ranges have all their copies.
    pub degraded: Vec<DegradedRange>,
    /// The first id after the span, or `None` if the span includes all later ranges.
    pub next: Option<RangeId>,
    /// metad's leader hears no node. It then declares none dead, although all may be.
    pub hears_no_node: bool,
}

/// A range that lacks a copy, or whose head cannot be recovered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DegradedRange {
    pub range: RangeId,
    /// The good copies of the segment that has the fewest.
    pub good_copies: u8,
    /// The head, if no recovery can decide its end.
    pub stuck: Option<SegmentId>,
}
