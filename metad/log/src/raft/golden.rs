//! The golden bytes of a member's files, and of the messages between members.

use super::greeting::Greeting;
use super::member_file::MemberFile;
use super::network::SnapshotHead;
use super::record::LogRecord;
use super::snapshot::SnapshotFile;
use super::stored::{EntryTwin, SnapshotMetaTwin};
use super::types::*;
use openraft::raft::{SnapshotResponse, TransferLeaderRequest};
use seamlog_golden::{Golden, sample};
use seamlog_journal::sim::SimDisk;
use std::collections::BTreeMap;
use std::sync::Arc;

/// openraft refuses a made-up membership, because its voter would have no address.
fn membership() -> Membership {
    Membership::new(vec![[585].into()], BTreeMap::from([(585, sample())]))
        .expect("the voter is a member")
}

#[test]
fn golden_files() {
    let home = Arc::new(SimDisk::new(1));
    let (last_log_id, since) = sample();
    let meta = SnapshotMeta {
        last_log_id,
        last_membership: StoredMembership::new(since, membership()),
    };
    SnapshotFile::new(home.clone())
        .write(&meta, b"state")
        .expect("the disk works");
    Golden::new("files")
        .bytes("snapshot", &home.contents("snapshot").expect("written"))
        .stored::<MemberFile>("MemberFile")
        .stored::<SnapshotMetaTwin>("SnapshotMetaTwin")
        .stored::<EntryTwin>("EntryTwin")
        .with_empty(&["voters"])
        .stored::<LogRecord>("LogRecord")
        .check();
}

/// Most of these types are openraft's, so this test fails if an update changes their layout.
#[test]
fn golden_messages() {
    Golden::new("messages")
        .bytes("Membership", &encode(&membership()).body)
        .with_empty(&["configs"])
        .message::<Greeting>("Greeting")
        .message::<VoteRequest>("VoteRequest")
        .message::<VoteResponse>("VoteResponse")
        .message::<AppendRequest>("AppendRequest")
        .message::<AppendResult>("AppendResult")
        .message::<SnapshotHead>("SnapshotHead")
        .message::<SnapshotResponse<Types>>("SnapshotResponse")
        .message::<TransferLeaderRequest<Types>>("TransferLeaderRequest")
        .check();
}
