//! Logs each admin request that asks for a change, with its sender and its outcome.

use crate::access::{Caller, needed_for};
use seam_wire::access::Action;
use seam_wire::admin::AdminRequest;
use std::fmt;
use std::io::{Cursor, Write};
use tonic::Status;

/// The log shows this much of a request and of an error, because the caller chooses their sizes.
const MAX_TEXT_BYTES: usize = 1024;

/// One line of the log, with the target `audit`. Dropping it writes the line: a caller that hangs
/// up cancels its call, but metad may still commit the change.
pub struct AuditLine {
    caller: Caller,
    request: String,
    /// `None` until the caller has an answer.
    outcome: Option<String>,
}

impl AuditLine {
    /// Starts the line about `request`. Returns `None` if the request only reads.
    pub fn begin(caller: &Caller, request: &AdminRequest) -> Option<AuditLine> {
        let (action, _) = needed_for(request);
        let only_reads = matches!(action, Action::Describe | Action::DescribeHeads);
        (!only_reads).then(|| AuditLine {
            caller: caller.clone(),
            request: shorten(format_args!("{request:?}")),
            outcome: None,
        })
    }

    /// Writes the line. `error` is what the caller is told if the request failed.
    pub fn end(mut self, error: Option<&Status>) {
        self.outcome = Some(match error {
            None => "ok".to_owned(),
            Some(error) => shorten(format_args!("{:?}: {}", error.code(), error.message())),
        });
    }
}

impl Drop for AuditLine {
    fn drop(&mut self) {
        let outcome = self.outcome.as_deref();
        tracing::info!(
            target: "audit",
            principal = %self.caller.principal,
            via = self.caller.via.as_ref().map(|router| &*router.name),
            addr = %self.caller.addr,
            request = %self.request,
            outcome = outcome.unwrap_or("unknown: the call ended before the answer"),
            "a caller asked for a change"
        );
    }
}

/// Formats the first [`MAX_TEXT_BYTES`] of `text`, and marks a cut with `...`.
fn shorten(text: fmt::Arguments<'_>) -> String {
    let mut buffer = Cursor::new([0; MAX_TEXT_BYTES]);
    let mark = buffer.write_fmt(text).map_or("...", |()| "");
    let written = &buffer.get_ref()[..buffer.position() as usize];
    String::from_utf8_lossy(written).into_owned() + mark
}
