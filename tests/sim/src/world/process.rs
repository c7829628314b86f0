//! The names of the simulated processes.

use seamlog_wire::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A simulated process, with its index from 0. Traces print the index plus 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Proc {
    Metad(u8),
    Segd(u8),
    Router(u8),
    /// An application. The SDK's producers come first, then its consumers, then Kafka clients.
    Client(u8),
}

/// Returns the id of the node with index `n`.
pub fn id_of(n: u8) -> NodeId {
    NodeId(u32::from(n) + 1)
}

/// Returns the index of a node.
pub fn index_of(node: NodeId) -> u8 {
    node.0 as u8 - 1
}

impl fmt::Debug for Proc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Proc::Metad(n) => write!(f, "metad-{}", n + 1),
            Proc::Segd(n) => write!(f, "segd-{}", n + 1),
            Proc::Router(n) => write!(f, "router-{}", n + 1),
            Proc::Client(n) => write!(f, "client-{}", n + 1),
        }
    }
}
