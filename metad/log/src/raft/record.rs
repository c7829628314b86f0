//! The records in a member's journal. The journal adds framing and checksums.

use super::stored;
use super::types::{Entry, LogId, Vote};
use bytes::Bytes;
use seamlog_wire::codec;
use serde::{Deserialize, Serialize};
use std::io;

/// One change to the Raft log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum LogRecord {
    /// Appends `entry`. `committed` is the last entry known to be committed at that time; it lets a
    /// restarted member apply entries without waiting for a leader.
    Entry {
        #[serde(with = "stored")]
        committed: Option<LogId>,
        #[serde(with = "stored")]
        entry: Entry,
    },
    /// Replaces the member's vote.
    Vote(#[serde(with = "stored")] Vote),
    /// Removes the entries after `after`, or all for `None`, because they conflict with a leader's.
    Truncate {
        #[serde(with = "stored")]
        after: Option<LogId>,
    },
    /// Removes the entries up to and including `purged`. Repeats the vote and the committed entry,
    /// so that older journal files can be deleted.
    Base {
        #[serde(with = "stored")]
        vote: Option<Vote>,
        #[serde(with = "stored")]
        purged: Option<LogId>,
        #[serde(with = "stored")]
        committed: Option<LogId>,
    },
}

impl LogRecord {
    pub fn encode(&self) -> io::Result<Bytes> {
        Ok(codec::store(self).into())
    }

    pub fn decode(bytes: &[u8]) -> io::Result<LogRecord> {
        codec::load(bytes).map_err(|why| {
            let text = format!("cannot parse a record of the metadata log: {why}");
            io::Error::new(io::ErrorKind::InvalidData, text)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::{EncodedCommand, Types};
    use openraft::EntryPayload;
    use openraft::testing::log_id;

    #[test]
    fn records_survive_the_round_trip() {
        let id = log_id::<Types>(3, 1, 7);
        let entry = Entry {
            log_id: id,
            payload: EntryPayload::Normal(EncodedCommand(Bytes::from_static(b"set"))),
        };
        let records = [
            LogRecord::Entry {
                committed: Some(log_id::<Types>(2, 1, 6)),
                entry,
            },
            LogRecord::Vote(Vote::new(4, 2)),
            LogRecord::Truncate { after: None },
            LogRecord::Base {
                vote: Some(Vote::new_committed(4, 2)),
                purged: Some(id),
                committed: Some(id),
            },
        ];
        for record in records {
            let bytes = record.encode().unwrap();
            assert_eq!(LogRecord::decode(&bytes).unwrap(), record);
            assert!(LogRecord::decode(&bytes[..bytes.len() - 1]).is_err());
        }
    }
}
