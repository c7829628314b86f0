//! Serves the node's TCP port: the tails that catch up, and the repairs of other nodes (ADR 109).
//! All of it runs in the background runtime.

use crate::serve::context::StreamContext;
use crate::serve::delivery::TailShares;
use crate::serve::fetches;
use crate::serve::listen::node_of;
use crate::serve::tails::{self, TailRequest};
use seamlog_transport::bulk::{Accepted, Listener};
use seamlog_transport::quic::{Greeter, QuicConfig};
use seamlog_transport::stream::{FrameReader, FrameWriter};
use seamlog_transport::tls::TlsMaterial;
use seamlog_wire::access::{Action, Principal, Resource, permit};
use seamlog_wire::msg::ToSegd;
use std::net::SocketAddr;
use std::time::Duration;

/// The pause between two attempts to bind the port.
const BIND_PAUSE: Duration = Duration::from_secs(1);

/// Serves each connection on its own task. Dropping the future cuts all of them.
///
/// A port that is taken stops nothing, because peers then use QUIC. Release 0.3.0 did not need the
/// port, so an upgraded node may serve its metrics on it.
pub async fn listen(
    addr: SocketAddr,
    tls: TlsMaterial,
    greeter: Greeter,
    config: QuicConfig,
    shared: StreamContext,
) {
    let mut has_warned = false;
    let mut listener = loop {
        match Listener::bind(addr, &tls, &greeter, &config).await {
            Ok(listener) => break listener,
            Err(error) if !std::mem::replace(&mut has_warned, true) => tracing::warn!(
                %addr,
                %error,
                "cannot listen on TCP, so catch-up reads and repairs use QUIC; free the port"
            ),
            Err(_) => {}
        }
        tokio::time::sleep(BIND_PAUSE).await;
    };
    while let Some(accepted) = listener.accept().await {
        seamlog_work::spawn(serve_connection(accepted, shared.clone()));
    }
}

/// Serves the one protocol that the peer may speak.
async fn serve_connection(accepted: Accepted, shared: StreamContext) {
    let peer = accepted.principal().clone();
    let may = |action| permit(&peer, action, Resource::Cluster).is_ok();
    let node = node_of(&peer).filter(|_| may(Action::ActAsNode));
    if node.is_none() && !may(Action::UseSegments) {
        shared.counters.not_authorized.inc();
        return;
    }
    let Some(mut streams) = accepted.greet().await else {
        return;
    };
    let shares = TailShares::new(&shared.tail_pool, &peer.name);
    while let Some((writer, reader)) = streams.accept().await {
        let shared = shared.clone();
        match node {
            Some(node) => seamlog_work::spawn(fetches::serve(node, writer, reader, shared)),
            None => seamlog_work::spawn(serve_tail(
                peer.clone(),
                writer,
                reader,
                shares.clone(),
                shared,
            )),
        };
    }
}

async fn serve_tail(
    router: Principal,
    writer: FrameWriter,
    mut reader: FrameReader,
    shares: TailShares,
    shared: StreamContext,
) {
    match reader
        .read::<ToSegd>()
        .await
        .map(|it| it.as_ref().map(TailRequest::of))
    {
        Ok(Some(Some(request))) => tails::serve(request, writer, reader, &shares, shared).await,
        Ok(Some(None)) => drop(shared.counters.bad_frames.inc()),
        Ok(None) => {}
        Err(error) => shared.count_bad_frame(&error, router),
    }
}
