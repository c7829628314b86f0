//! The messages by which a node that repairs a copy reads another node's data of a sealed segment.
//!
//! Each request and its answer take one bidirectional stream, so the source keeps no state. The
//! request's frame names the range and the segment.

use crate::frame::{Family, Message};
use crate::table::TableSnapshot;
use crate::{Offset, WireError};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// A request to a source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetch {
    /// The segment's first offset. A source whose data has another start or range has nothing of
    /// this segment (invariant H7).
    pub start: Offset,
    pub wanted: Wanted,
}

/// What a [`Fetch`] asks for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Wanted {
    /// The first run of intact batches that end within `offsets`, of at most `max_bytes` unless it
    /// is a single batch. The source may lower `max_bytes`.
    Batches {
        offsets: Range<Offset>,
        max_bytes: u32,
    },
    /// The producer table at the segment's end, or else at its start.
    Table,
}

/// The answer to a [`Fetch`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fetched {
    /// Payload: consecutive batches. The source cannot read the wanted offsets before them, or any
    /// of them if the payload is empty.
    Batches,
    /// The producer table and the offset at which it holds; `None` if the source can read none.
    Table(Option<(Offset, TableSnapshot)>),
    /// The source cannot answer now. It may still have the data.
    Error(WireError),
}

impl Message for Fetch {
    const FAMILY: Family = Family::Fetch;
}

impl Message for Fetched {
    const FAMILY: Family = Family::Fetched;
}
