//! Dials a TCP port, and checks the certificate of its listener until the connection ends.

use super::guarded::{Guarded, lease_id};
use crate::Role;
use crate::grpc::NoConnection;
use crate::handshake::log_distrust;
use crate::net::{TcpStream, race};
use crate::tls::lease::{Chain, LeaseId, Redial, ask_renewal};
use crate::tls::{Lease, Side, TlsMaterial};
use futures::FutureExt;
use rustls_pki_types::ServerName;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::BufReader;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

type Stream = TlsStream<BufReader<TcpStream>>;

/// Describes the connections to one listener.
#[derive(Clone)]
pub(crate) struct TlsDialer {
    /// The listener's address, as `host:port`.
    pub addr: String,
    /// The name that its certificate must carry.
    pub name: ServerName<'static>,
    /// The role that its certificate must carry.
    pub role: Role,
    pub tls: TlsMaterial,
    /// The deadline for the look-up, the TCP connect and the TLS handshake together.
    pub timeout: Duration,
    /// The size of a buffer between the socket and TLS; 0 for none.
    pub read_buffer_bytes: usize,
}

impl TlsDialer {
    /// Tries all addresses of the host side by side, and returns the first connection.
    pub async fn dial(&self) -> Result<Guarded<Stream, ()>, NoConnection> {
        let deadline = tokio::time::Instant::now() + self.timeout;
        let targets = race::addresses(&self.addr, deadline).await;
        let targets = targets.map_err(|error| self.unreachable(error))?;
        let attempts = targets.into_iter().map(|it| self.attempt(it)).collect();
        let connected = race::first_success(attempts, deadline).await;
        connected.map_err(|errors| {
            // A rejected certificate explains more than an address at which nobody listens.
            let is_untrusted = |error: &NoConnection| matches!(error, NoConnection::Untrusted(_));
            let error = errors.into_iter().max_by_key(is_untrusted);
            error.unwrap_or_else(|| {
                NoConnection::Unreachable(format!(
                    "no connection to {} within {} ms; check that the process listens there",
                    self.addr,
                    self.timeout.as_millis()
                ))
            })
        })
    }

    fn unreachable(&self, error: io::Error) -> NoConnection {
        let addr = &self.addr;
        NoConnection::Unreachable(format!(
            "cannot reach {addr}; check that the process listens there: {error}"
        ))
    }

    async fn attempt(&self, target: SocketAddr) -> Result<Guarded<Stream, ()>, NoConnection> {
        let TlsDialer {
            addr, name, tls, ..
        } = self;
        let unreachable = |error| self.unreachable(error);
        let tcp = TcpStream::connect(target).await.map_err(unreachable)?;
        tcp.set_nodelay(true).map_err(unreachable)?;
        // Each read bypasses a buffer of one byte.
        let tcp = BufReader::with_capacity(self.read_buffer_bytes.max(1), tcp);
        // The chain is read first, so that a reload during the handshake causes a renewal.
        let shown = tls.chain();
        let handshake = TlsConnector::from(tls.grpc_client()).connect(name.clone(), tcp);
        let stream = handshake.await.map_err(|error| {
            let (name, remedy) = (name.to_str(), "check the CA, the dates and the server name");
            let why = format!("TLS with {addr} as {name} failed; {remedy}: {error}");
            match error.downcast::<rustls::Error>() {
                Ok(_) => NoConnection::Untrusted(why),
                // The peer died during the handshake.
                Err(error) => unreachable(error),
            }
        })?;
        self.guard(stream, target, shown).map_err(|why| {
            let remedy = "check which process has this address";
            NoConnection::Untrusted(format!("cannot trust {addr}; {remedy}: {why}"))
        })
    }

    /// Guards a connection on which this process has `shown` its chain, if the server has the role.
    fn guard(
        &self,
        stream: Stream,
        addr: SocketAddr,
        shown: Chain,
    ) -> io::Result<Guarded<Stream, ()>> {
        let lease = Lease::new(&self.tls, Side::Listener(self.role), peer_chain(&stream));
        let lease = lease.map_err(io::Error::other)?;
        let id = lease_id(stream.get_ref().1)?;
        let name = self.name.clone();
        let tls = self.tls.clone();
        let redial: Redial = Box::new(move || renew(addr, name.clone(), tls.clone(), id).boxed());
        let cut = async move {
            let why = lease.ended_unrenewed(shown, redial).await;
            log_distrust(addr, &why);
        };
        Ok(Guarded::new(stream, (), cut.boxed()))
    }
}

async fn renew(
    addr: SocketAddr,
    name: ServerName<'static>,
    tls: TlsMaterial,
    id: LeaseId,
) -> io::Result<Chain> {
    let tcp = TcpStream::connect(addr).await?;
    tcp.set_nodelay(true)?;
    let mut second = TlsConnector::from(tls.renewal_client())
        .connect(name, tcp)
        .await?;
    ask_renewal(&mut second, id).await?;
    Ok(peer_chain(&second))
}

fn peer_chain<S>(stream: &TlsStream<S>) -> Chain {
    stream
        .get_ref()
        .1
        .peer_certificates()
        .unwrap_or_default()
        .to_vec()
}
