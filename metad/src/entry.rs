//! The format of an entry in the replicated log.

use bytes::Bytes;
use metad_core::{Command, ProposalId};
use serde::{Deserialize, Serialize};

/// The first byte of an entry. Raise it when the layout changes.
const FORMAT: u8 = 1;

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
    /// Returns the format byte, followed by the entry in postcard.
    pub fn encode(&self) -> Bytes {
        let bytes = postcard::to_extend(self, vec![FORMAT]);
        bytes.expect("plain data in memory always encodes").into()
    }

    /// Decodes an entry, or says why this build cannot read it.
    pub fn decode(bytes: &[u8]) -> Result<LogEntry, String> {
        match bytes {
            [FORMAT, body @ ..] => postcard::from_bytes(body).map_err(|why| why.to_string()),
            _ => Err(format!("its format is {:?}, not {FORMAT}", bytes.first())),
        }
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
        let segment = seam_wire::SegmentId(7);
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
        assert!(LogEntry::decode(&[FORMAT + 1, 0, 0]).is_err());
    }
}
