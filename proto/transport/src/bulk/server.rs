//! The listening end of [HTTP/2](super) on a bulk connection.

use super::{KeepAlive, MAX_WINDOW_BYTES, RecvStream, frames, http, stream_window};
use crate::grpc::Peer;
use crate::handshake::HandshakeFailures;
use crate::net::TcpListener;
use crate::pool::Pool;
use crate::quic::QuicConfig;
use crate::stream::{FrameReader, FrameWriter, StreamError};
use crate::tcp::TlsListener;
pub(in crate::bulk) use crate::tcp::VerifiedConnection as Socket;
use crate::tls::TlsMaterial;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tokio_util::task::AbortOnDropHandle;

/// The most connections of one client principal. The node refuses each right after its handshake.
const MAX_CLIENT_CONNECTIONS: usize = 64;
/// The most streams that may wait for `accept`.
const BACKLOG: usize = 256;

/// A port that listens. Dropping it cuts all its connections.
pub(in crate::bulk) struct Port {
    pub addr: SocketAddr,
    accepted: mpsc::Receiver<Socket>,
    _kill: watch::Sender<()>,
}

impl Port {
    pub async fn bind(
        addr: SocketAddr,
        tls: &TlsMaterial,
        failures: Arc<HandshakeFailures>,
        config: &QuicConfig,
    ) -> io::Result<Port> {
        let listener = TlsListener {
            protocol: "bulk",
            socket: TcpListener::bind(addr).await?,
            tls: tls.clone(),
            timeout: config.handshake_timeout(),
            clients: Pool::new(MAX_CLIENT_CONNECTIONS),
            failures,
        };
        let addr = listener.socket.local_addr()?;
        let (_kill, killed) = watch::channel(());
        let accepted = listener.start(killed);
        Ok(Port {
            addr,
            accepted,
            _kill,
        })
    }

    pub async fn accept(&mut self) -> Option<(Socket, Peer)> {
        let socket = self.accepted.recv().await?;
        let peer = socket.peer.clone();
        Some((socket, peer))
    }
}

/// The streams that the peer opens on one connection. Dropping this ends all of them.
pub struct IncomingStreams {
    opened: mpsc::Receiver<(FrameWriter, FrameReader)>,
    _driver: AbortOnDropHandle<()>,
}

impl IncomingStreams {
    pub(in crate::bulk) async fn start(
        socket: Socket,
        config: &QuicConfig,
    ) -> Result<IncomingStreams, StreamError> {
        let (socket, keep_alive) = KeepAlive::watch(socket, config);
        let handshake = h2::server::Builder::new()
            .initial_window_size(stream_window(config))
            .initial_connection_window_size(MAX_WINDOW_BYTES)
            .max_concurrent_streams(config.max_bidi_streams)
            // A consumer that leaves closes the tails of all its ranges at once.
            .max_pending_accept_reset_streams(config.max_bidi_streams as usize)
            .max_local_error_reset_streams(None)
            .handshake(socket);
        let mut connection = handshake.await?;
        let pings = connection.ping_pong().expect("nobody has taken it");
        let (sender, opened) = mpsc::channel(BACKLOG);
        let accept = async move {
            while let Some(Ok((request, mut respond))) = connection.accept().await {
                // This fails only if the peer has closed the stream already.
                if let Ok(send) = respond.send_response(http::Response::new(()), false) {
                    let recv = RecvStream::of_body(request.into_body());
                    drop(sender.send(frames(send, recv)).await);
                }
            }
        };
        let driver = seamlog_work::spawn(async move {
            tokio::select! {
                biased;
                () = accept => {}
                () = keep_alive.until_silent(pings) => {}
            }
        });
        Ok(IncomingStreams {
            opened,
            _driver: AbortOnDropHandle::new(driver),
        })
    }

    /// Returns the next stream, or `None` once the connection has ended. Cancel safe.
    pub async fn accept(&mut self) -> Option<(FrameWriter, FrameReader)> {
        self.opened.recv().await
    }
}
