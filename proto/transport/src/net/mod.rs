//! Sockets: the operating system's, or with the feature `simulated` those of a simulated network.

#[cfg(not(feature = "simulated"))]
mod machine;
pub(crate) mod race;
#[cfg(feature = "simulated")]
pub mod simulated;

#[cfg(not(feature = "simulated"))]
pub use machine::{TcpListener, TcpStream, udp};
#[cfg(feature = "simulated")]
pub use simulated::{TcpListener, TcpStream, udp};

/// False in the simulator that replaces connections with queues in memory.
pub const HAS_SOCKETS: bool = !cfg!(feature = "in-memory");
/// True in both simulators, where all services share one process.
pub const IS_SIMULATED: bool = cfg!(any(feature = "in-memory", feature = "simulated"));
