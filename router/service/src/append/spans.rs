//! Records the router's spans in the traces of sampled appends.

use router_core::forwarder::{ClientAppend, ClientStream};
use seamlog_transport::telemetry::OpenSpan;
use seamlog_wire::TraceContext;
use std::collections::HashMap;
use tokio::time::Instant;

/// The most open append spans of one range. Further appends get no span from the router.
const MAX_OPEN: usize = 4096;

/// The spans of a range's unanswered sampled appends, by client and position on its stream.
#[derive(Default)]
pub struct AppendSpans {
    open: HashMap<(ClientStream, u64), OpenSpan>,
    /// The trace of the roll that the unanswered appends have met.
    pub roll: Option<TraceContext>,
}

impl AppendSpans {
    /// Starts a span for a sampled append, and makes it the parent that the append carries to segd.
    /// Does nothing for other appends, or while `MAX_OPEN` spans are open.
    pub fn begin(&mut self, append: &mut ClientAppend) {
        if let Some(trace) = &mut append.trace
            && self.open.len() < MAX_OPEN
            && let Some(span) = OpenSpan::child("router.append", trace, Instant::now().into_std())
        {
            *trace = span.context();
            self.open.insert((append.client, append.seq), span);
        }
    }

    /// Ends the span of an answered append, if it has one. Links it to the roll that the append has
    /// met, and returns that roll's trace, so that the client can link its own span.
    pub fn end(&mut self, client: ClientStream, seq: u64) -> Option<TraceContext> {
        let mut span = self.open.remove(&(client, seq))?;
        self.roll.inspect(|roll| span.link(roll));
        span.end();
        self.roll
    }

    /// Ends all spans of a client that has left.
    pub fn end_all(&mut self, client: ClientStream) {
        self.open.retain(|(owner, _), _| *owner != client);
    }
}
