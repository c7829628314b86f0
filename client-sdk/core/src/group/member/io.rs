//! The settings, inputs and effects of a group [`Member`](super::Member).
//!
//! `range` is always an index in the consumed topic. `term` identifies one period in which the
//! member owns a range: see [`RangeOwnership::term`](seamlog_group::state::RangeOwnership::term).

use crate::group::progress::Position;
use crate::group::{CommitError, GroupError};
use seamlog_group::entry::Subscription;
use seamlog_group::replay::LogRecord;
use seamlog_wire::Offset;
use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberSettings {
    /// The group's name, for errors.
    pub group: String,
    /// The topic that the member consumes.
    pub subscription: Subscription,
    /// A name for operators, of at most [`MAX_LABEL_BYTES`](seamlog_group::state::MAX_LABEL_BYTES).
    pub label: String,
    /// Whether the member replaces an earlier instance with the same label.
    pub is_instance: bool,
    /// Others evict the member after this much silence. It sends three heartbeats in this time.
    pub session_timeout_us: u64,
    /// The interval at which processed records are committed. With `None` the application commits.
    pub auto_commit_us: Option<u64>,
    /// How long the hand-over of a range to another member waits for the application to finish the
    /// range's delivered records or, without auto commit, to commit them. Then the range moves
    /// anyway.
    pub release_patience_us: u64,
    /// A commit that is not read back within this time fails with [`CommitError::Unknown`].
    pub commit_deadline_us: u64,
    /// A snapshot is due when the group's log has grown by this many records since the last one.
    /// Members with higher ids wait for up to three times as many, so that usually only one writes
    /// it.
    pub snapshot_records: u64,
    /// A snapshot is also due when the log has grown by this many bytes.
    pub snapshot_bytes: u64,
}

/// The position in each range whose start offset is known, by range index.
pub type Positions = BTreeMap<u32, Position>;

/// What the application asks to commit. Maps a range index to the term in which the records were
/// delivered and to the offset after the last of them.
pub type Claims = BTreeMap<u32, (u64, Offset)>;

/// An event for the member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// Joins the group. This must be the first input.
    Start,
    /// The next records of the group's log.
    Records(Vec<LogRecord>),
    /// The application commits. An [`Effect::Answer`] with the same `ticket` follows, unless the
    /// member stops first.
    Commit { ticket: u64, claims: Claims },
    /// The application moves a range to the offset `to`. The answer is that of a commit.
    Seek { ticket: u64, range: u32, to: Offset },
    /// Leaves the group. With auto commit the member first commits the processed records.
    Close,
    /// The timer fired, or a position changed.
    Tick,
}

/// An action for the shell, which must carry it out before the next input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Append this encoded entry to the group's log, in order.
    Append(Vec<u8>),
    /// Start reading the range at `from`. With `None` nothing is committed, and the application's
    /// start setting applies.
    Begin {
        range: u32,
        term: u64,
        from: Option<Offset>,
    },
    /// Stop delivering the range's records, because a hand-over is pending.
    Pause { range: u32 },
    /// Deliver the range's records again, because the hand-over was cancelled.
    Resume { range: u32 },
    /// Stop reading the range and forget its position, because the term has ended.
    End { range: u32 },
    /// Report the result of the commit with this `ticket`.
    Answer {
        ticket: u64,
        result: Result<(), CommitError>,
    },
    /// The group evicted the member. It loses its ranges and joins again.
    Evicted,
    /// The member has left the group and stops.
    Left,
    /// The member stops, because another one found that its topic was deleted.
    TopicDeleted,
    /// The member stops with an error.
    Failed(GroupError),
}
