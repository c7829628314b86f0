//! Sockets: the operating system's, or with the feature `sim-full` those of a simulated network.

pub mod buffers;
#[cfg(not(feature = "sim-full"))]
mod machine;
#[cfg(feature = "tcp-server")]
#[cfg_attr(feature = "sim", path = "../memory/port.rs")]
pub mod port;
pub(crate) mod race;
#[cfg(feature = "sim-full")]
pub mod simulated;

#[cfg(not(feature = "sim-full"))]
pub use machine::{TcpListener, TcpStream, udp};
#[cfg(feature = "sim-full")]
pub use simulated::{TcpListener, TcpStream, udp};

/// False in the simulator that replaces connections with queues in memory.
pub const HAS_SOCKETS: bool = !cfg!(feature = "sim");
/// True in both simulators, where all services share one process.
pub const IS_SIMULATED: bool = cfg!(any(feature = "sim", feature = "sim-full"));
