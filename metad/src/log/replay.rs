//! Rebuilds the state from the folder of a member that does not run.

use crate::engine::entry::LogEntry;
use anyhow::{Result, anyhow};
use metad_core::Meta;
use metad_log::raft::StoppedMember;

/// Builds the state from the member's own folder. It is empty for a blank folder.
pub fn replay(member: &StoppedMember) -> Result<Meta> {
    let mut meta = member
        .snapshot
        .as_deref()
        .map(Meta::restore)
        .transpose()?
        .unwrap_or_default();
    for entry in &member.commands {
        let entry = LogEntry::decode(entry).map_err(|why| anyhow!("cannot read the log: {why}"))?;
        meta.apply(&entry.command);
    }
    Ok(meta)
}
