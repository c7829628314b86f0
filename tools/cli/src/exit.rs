//! The exit statuses with which `seam status --check` and `seam nodes check` answer a script.

use crate::output::{Out, is_closed_stdout};
use anyhow::Result;

/// An answer other than "healthy" or "yes". It travels as an error, but `main` prints nothing for
/// it, because the command has already given the reasons.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the check did not pass")]
#[repr(u8)]
pub enum CheckFailed {
    /// Something is lacking, and the cluster repairs it by itself.
    Healing = 10,
    /// The answer is no, or the cluster needs an operator.
    No = 11,
    /// metad does not answer, or its leader cannot tell yet.
    Unknown = 12,
}

/// Flushes `out`, and returns `failure` as the error, if there is one. An error in `printed` or
/// from the flush comes first, except that a closed standard output is ignored.
pub fn finish(printed: Result<()>, failure: Option<CheckFailed>, out: &mut Out) -> Result<()> {
    match printed.and_then(|()| out.flush()) {
        Err(error) if !is_closed_stdout(&error) => Err(error),
        _ => failure.map_or(Ok(()), |failure| Err(failure.into())),
    }
}
