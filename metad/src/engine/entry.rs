//! The format of an entry in the replicated log.

use bytes::Bytes;
use metad_core::{Command, ProposalId};
use seamlog_wire::codec::{self, CodecError};
use serde::{Deserialize, Serialize};

/// A command, tagged so that its proposer recognizes it. Only `command` affects the state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogEntry {
    /// The random number that the proposing process drew at its start.
    pub proposer: u64,
    /// The number of the [`ProposalId`] that the proposer's planner gave the command.
    pub token: u64,
    pub command: Command,
}

impl LogEntry {
    /// Encodes the entry for the log.
    pub fn encode(&self) -> Bytes {
        codec::store(self).into()
    }

    /// Decodes an entry, or says why this build cannot read it.
    pub fn decode(bytes: &[u8]) -> Result<LogEntry, CodecError> {
        codec::load(bytes)
    }

    /// Returns the entry's token if `proposer` proposed it.
    pub fn token_of(&self, proposer: u64) -> Option<ProposalId> {
        (self.proposer == proposer).then_some(ProposalId(self.token))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_proposing_process_gets_the_token() {
        let segment = seamlog_wire::SegmentId(7);
        let entry = LogEntry {
            proposer: 1,
            token: 9,
            command: Command::AskRelease { segment },
        };
        let read = LogEntry::decode(&entry.encode()).unwrap();
        assert_eq!(read, entry);
        assert_eq!(read.token_of(1), Some(ProposalId(9)));
        assert_eq!(read.token_of(2), None);
        assert!(LogEntry::decode(&[]).is_err());
        assert!(LogEntry::decode(&[codec::STORAGE_VERSION + 1, 0, 0]).is_err());
    }

    #[test]
    fn golden_entries() {
        seamlog_golden::Golden::new("entries")
            .stored::<LogEntry>("LogEntry")
            .check();
    }
}
