//! Records the router's spans in the traces of sampled appends.

use router_core::forwarder::{ClientAppend, ClientStream};
use seamlog_transport::telemetry::OpenSpan;
use std::collections::HashMap;
use tokio::time::Instant;

/// The most open append spans of one range. Further appends get no span from the router.
const MAX_OPEN: usize = 4096;

/// The spans of a range's unanswered sampled appends, by client and position on its stream.
#[derive(Default)]
pub struct AppendSpans(HashMap<(ClientStream, u64), OpenSpan>);

impl AppendSpans {
    /// Starts a span for a sampled append, and makes it the parent that the append carries to segd.
    /// Does nothing for other appends, or while `MAX_OPEN` spans are open.
    pub fn begin(&mut self, append: &mut ClientAppend) {
        if let Some(trace) = &mut append.trace
            && self.0.len() < MAX_OPEN
            && let Some(span) = OpenSpan::child("router.append", trace, Instant::now().into_std())
        {
            *trace = span.context();
            self.0.insert((append.client, append.seq), span);
        }
    }

    /// Ends the span of an answered append, if it has one.
    pub fn end(&mut self, client: ClientStream, seq: u64) {
        if let Some(span) = self.0.remove(&(client, seq)) {
            span.end();
        }
    }

    /// Ends all spans of a client that has left.
    pub fn end_all(&mut self, client: ClientStream) {
        self.0.retain(|(owner, _), _| *owner != client);
    }
}
