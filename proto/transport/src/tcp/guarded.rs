//! A TLS stream that breaks when its peer's certificate is no longer valid, or its server stops.
//!
//! A *lease* checks that certificate for as long as the connection is open.

use crate::tls::lease::{LEASE_LABEL, LeaseId};
use futures::future::BoxFuture;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

pub(crate) struct Guarded<S, P> {
    stream: S,
    /// Who is at the other end. A server attaches it to each request.
    #[cfg_attr(not(feature = "tcp-server"), expect(dead_code))]
    pub peer: P,
    /// Reads and writes fail once this completes. It is `None` from then on.
    cut: Option<BoxFuture<'static, ()>>,
}

impl<S, P> Guarded<S, P> {
    pub fn new(stream: S, peer: P, cut: BoxFuture<'static, ()>) -> Self {
        let cut = Some(cut);
        Guarded { stream, peer, cut }
    }

    /// HTTP/2 always has a read or a write pending, so `cut` is polled in time.
    fn check(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if self
            .cut
            .as_mut()
            .is_some_and(|cut| cut.as_mut().poll(cx).is_pending())
        {
            return Ok(());
        }
        self.cut = None;
        Err(io::ErrorKind::ConnectionAborted.into())
    }
}

/// Derives the id under which both ends know this connection's lease.
pub(super) fn lease_id<D>(session: &rustls::ConnectionCommon<D>) -> io::Result<LeaseId> {
    session
        .export_keying_material(LeaseId::default(), LEASE_LABEL, None)
        .map_err(io::Error::other)
}

impl<S: AsyncRead + Unpin, P: Unpin> AsyncRead for Guarded<S, P> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check(cx)?;
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin, P: Unpin> AsyncWrite for Guarded<S, P> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.check(cx)?;
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check(cx)?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.check(cx)?;
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
