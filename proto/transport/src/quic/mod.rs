//! QUIC endpoints and connections. `crate::stream` sends frames over them.
//!
//! One task drives all UDP traffic of an endpoint, so replication and clients should get an
//! endpoint each. Keep and share connections: a handshake costs a millisecond, a stream nothing.

mod accept;
mod acks;
#[cfg_attr(feature = "sim", expect(dead_code))]
mod config;
mod congestion;
mod connect;
#[cfg(not(feature = "sim"))]
mod endpoint;
pub(crate) mod greeting;
#[cfg(not(feature = "sim"))]
mod gso;
#[cfg_attr(feature = "sim", path = "../memory/guard.rs")]
mod guard;
mod incoming;
mod silence;
mod waiting;

#[cfg(feature = "sim")]
pub use crate::memory::{
    Connection, Endpoint, EndpointError, Incoming, RecvStream, SendStream, client_endpoint,
    endpoint,
};
pub use accept::{Accepted, Acceptor};
pub use config::{QuicConfig, QuicConfigError};
pub use connect::{ConnectError, Dialer, connect, connect_from_new_sockets, connect_in, greet_at};
#[cfg(not(feature = "sim"))]
pub use endpoint::{EndpointError, client_endpoint, endpoint};
pub use greeting::{Greeter, GreetingError};
pub use guard::Guard;
pub use incoming::{IncomingStreams, open_up};
#[cfg(not(feature = "sim"))]
pub use quinn::{Connection, Endpoint, Incoming, RecvStream, SendStream};
pub use silence::SilenceWatch;

use crate::{IdentityError, Principal};
use quinn::VarInt;

/// The type of the constants in [`code`].
pub type CloseCode = VarInt;

/// The QUIC application error codes that say why a connection or a stream was closed.
pub mod code {
    use quinn::VarInt;

    /// The close is normal.
    pub const DONE: VarInt = VarInt::from_u32(0);
    /// A frame did not parse. Only its stream ends.
    pub const BAD_FRAME: VarInt = VarInt::from_u32(1);
    /// The peer's certificate does not permit the request.
    pub const NOT_AUTHORIZED: VarInt = VarInt::from_u32(2);
    /// The process is shutting down.
    pub const SHUTDOWN: VarInt = VarInt::from_u32(3);
    /// The receiver no longer needs the stream's data.
    pub const CANCELLED: VarInt = VarInt::from_u32(4);
    /// The peer belongs to another cluster.
    pub const OTHER_CLUSTER: VarInt = VarInt::from_u32(5);
    /// The peer's principal has used up its share of the server's memory.
    pub const OVERLOADED: VarInt = VarInt::from_u32(6);
    /// The peer's certificate is no longer valid. The peer may dial again with a new one.
    pub const DISTRUSTED: VarInt = VarInt::from_u32(7);
}

/// Returns the principal of the peer that dialed an accepted connection.
#[cfg(feature = "sim")]
pub fn peer_principal(connection: &Connection) -> Result<Principal, IdentityError> {
    Ok(connection.dialer())
}

/// Returns the peer's principal from a certificate that was verified under `tls.ca`.
#[cfg(not(feature = "sim"))]
pub fn peer_principal(connection: &Connection) -> Result<Principal, IdentityError> {
    crate::identity::principal_of_chain(Some(guard::peer_chain(connection).as_slice()))
}

/// Closes the connection with a readable reason. Data that has not arrived yet is dropped.
pub fn close(connection: &Connection, code: VarInt, reason: &str) {
    connection.close(code, reason.as_bytes());
}
