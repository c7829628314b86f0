//! gRPC over the simulator's in-memory network, in place of HTTP/2 and TLS.
//!
//! Each call is one stream, so calls suffer the same delays, cuts and breaks as all other traffic.
//! The generated clients and the services run unchanged.

use super::{ChannelError, GrpcConfig, GrpcError, NoConnection, Peer};
use crate::TlsMaterial;
use crate::handshake::HandshakeFailures;
use crate::pool::Pool;
use crate::quic::{self, Acceptor, Connection, Endpoint, QuicConfig, RecvStream, SendStream};
use bytes::Bytes;
use http_body::{Body as _, Frame};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::Mutex;
use tonic::body::Body;
use tonic::codegen::http::{HeaderMap, Request, Response};
use tonic::codegen::{BoxFuture, StdError};
use tonic::service::Routes;
use tower::{Service, ServiceExt};

/// One message on a call's stream. A request is a path, headers and data. A response is headers,
/// data and trailing headers.
#[derive(Serialize, Deserialize)]
enum CallPart<'a> {
    /// Header values by name.
    Headers(#[serde(borrow)] BTreeMap<&'a str, &'a str>),
    /// The method's path, or a piece of the body.
    Data(&'a [u8]),
}

fn send_frame(stream: &mut SendStream, frame: Frame<Bytes>) -> Result<(), StdError> {
    let mut headers = BTreeMap::new();
    for (name, value) in frame.trailers_ref().into_iter().flatten() {
        headers.insert(name.as_str(), value.to_str()?);
    }
    let part = match frame.data_ref() {
        Some(data) => CallPart::Data(data),
        None => CallPart::Headers(headers),
    };
    Ok(stream.send(postcard::to_vec(&part)?.into())?)
}

fn decode_frame(message: &Bytes) -> Result<Frame<Bytes>, StdError> {
    Ok(match postcard::from_bytes(message)? {
        CallPart::Data(data) => Frame::data(message.slice_ref(data)),
        CallPart::Headers(headers) => {
            let parse = |(name, value): (&str, &str)| Ok((name.parse()?, value.parse()?));
            let parsed: Result<_, StdError> = headers.into_iter().map(parse).collect();
            Frame::trailers(parsed?)
        }
    })
}

/// Sends the headers and then the body, until the body ends or the peer stops reading.
async fn send_all(
    mut stream: SendStream,
    headers: HeaderMap,
    mut body: Body,
) -> Result<(), StdError> {
    send_frame(&mut stream, Frame::trailers(headers))?;
    loop {
        let frame = tokio::select! {
            frame = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)) => frame,
            _ = stream.stopped() => None,
        };
        let Some(frame) = frame else { return Ok(()) };
        send_frame(&mut stream, frame?)?;
    }
}

/// The receiving half of a call.
struct IncomingBody(RecvStream);

impl IncomingBody {
    async fn next_frame(&mut self) -> Result<Frame<Bytes>, StdError> {
        let frame = poll_fn(|cx| Pin::new(&mut *self).poll_frame(cx)).await;
        frame.ok_or("the peer cancelled the call")?
    }
}

impl http_body::Body for IncomingBody {
    type Data = Bytes;
    type Error = StdError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, StdError>>> {
        let message = ready!(self.0.poll_message(cx))?;
        Poll::Ready(message.as_ref().map(decode_frame))
    }
}

/// A channel to one server. It connects on first use and again after a failure. Clones share the
/// connection.
#[derive(Clone, Debug)]
pub struct Channel {
    endpoint: Endpoint,
    /// The server's `host:port`.
    addr: Arc<str>,
    server_name: Arc<str>,
    connect_timeout: Duration,
    connection: Arc<Mutex<Option<Connection>>>,
}

/// Returns false, because a simulated channel has no task.
pub fn has_lost_its_runtime(_: &Channel) -> bool {
    false
}

/// Creates a channel to `addr`. Never fails in the simulator.
pub fn channel(
    addr: &str,
    server_name: &str,
    tls: &TlsMaterial,
    config: &GrpcConfig,
) -> Result<Channel, ChannelError> {
    Ok(Channel {
        endpoint: quic::client_endpoint(tls, &QuicConfig::default()).expect("no socket is bound"),
        addr: addr.into(),
        server_name: server_name.into(),
        connect_timeout: Duration::from_millis(config.connect_timeout_ms),
        connection: Arc::default(),
    })
}

impl Channel {
    async fn connect(&self) -> Result<Connection, NoConnection> {
        let mut cached = self.connection.lock().await;
        if let Some(open) = cached.as_ref().filter(|c| c.close_reason().is_none()) {
            return Ok(open.clone());
        }
        let name = &self.server_name;
        let timeout = self.connect_timeout;
        match quic::connect(&self.endpoint, &self.addr, name, timeout).await {
            Ok(connection) => Ok(cached.insert(connection).clone()),
            Err(why) => Err(NoConnection::Unreachable(why.to_string())),
        }
    }
}

impl Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = StdError;
    type Future = BoxFuture<Response<Body>, StdError>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let (channel, (head, body)) = (self.clone(), request.into_parts());
        Box::pin(async move {
            let (mut send, receive) = channel.connect().await?.open_bi().await?;
            send_frame(&mut send, Frame::data(head.uri.to_string().into()))?;
            tokio::spawn(send_all(send, head.headers, body));
            let mut incoming = IncomingBody(receive);
            let headers = incoming.next_frame().await?.into_trailers();
            let mut response = Response::new(Body::new(incoming));
            *response.headers_mut() = headers.unwrap_or_default();
            Ok(response)
        })
    }
}

/// A listener that serves once `serve` is called.
pub struct GrpcServer {
    addr: SocketAddr,
    acceptor: Acceptor,
}

impl GrpcServer {
    /// Listens on `addr`. Never fails in the simulator.
    pub async fn bind(
        addr: SocketAddr,
        tls: &TlsMaterial,
        config: GrpcConfig,
    ) -> Result<GrpcServer, GrpcError> {
        let endpoint = quic::endpoint(addr, tls, &QuicConfig::default());
        let timeout = Duration::from_millis(config.connect_timeout_ms);
        let acceptor = Acceptor::new(endpoint.expect("no socket is bound"), timeout);
        Ok(GrpcServer { addr, acceptor })
    }

    /// Counts nothing, because a simulated connection has no buffers.
    #[must_use]
    pub fn with_clients_in(self, _clients: Arc<Pool>) -> GrpcServer {
        self
    }

    pub fn local_addr(&self) -> std::io::Result<SocketAddr> {
        Ok(self.addr)
    }

    /// Returns the counter of failed handshakes, which stays 0.
    pub fn failures(&self) -> Arc<HandshakeFailures> {
        self.acceptor.failures()
    }

    /// Serves until the process crashes. Simulated servers never shut down.
    pub async fn serve(
        mut self,
        routes: Routes,
        _shutdown: impl Future<Output = ()>,
    ) -> Result<(), GrpcError> {
        let routes = routes.prepare();
        while let Some(accepted) = self.acceptor.accept().await {
            let principal = accepted.principal;
            let addr = ([0; 4], 0).into();
            let routes = routes.clone();
            let peer = Peer { principal, addr };
            tokio::spawn(async move {
                while let Ok(stream) = accepted.connection.accept_bi().await {
                    tokio::spawn(serve_call(routes.clone(), peer.clone(), stream));
                }
            });
        }
        Ok(())
    }
}

async fn serve_call(
    routes: Routes,
    peer: Peer,
    (send, receive): (SendStream, RecvStream),
) -> Result<(), StdError> {
    let mut incoming = IncomingBody(receive);
    let path = incoming.next_frame().await?.into_data().unwrap_or_default();
    let headers = incoming.next_frame().await?.into_trailers();
    let mut request = Request::post(&*path).extension(peer).body(incoming)?;
    *request.headers_mut() = headers.unwrap_or_default();
    let (head, body) = tokio::select! {
        response = routes.oneshot(request) => response?.into_parts(),
        // As in HTTP/2, a caller that gives up cancels the handler.
        _ = send.stopped() => return Ok(()),
    };
    send_all(send, head.headers, body).await
}
