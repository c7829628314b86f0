//! Newtypes for identifiers, offsets and time, so that the compiler rejects a mix-up.

use serde::{Deserialize, Serialize};
use std::fmt;

/// Declares integer newtypes that print as the given prefix followed by the number.
macro_rules! ids {
    ($($(#[$doc:meta])* $name:ident($int:ty), $prefix:literal;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[derive(Serialize, Deserialize)]
        #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
        #[serde(transparent)]
        pub struct $name(pub $int);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($prefix, "{}"), self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }
    )*};
}

ids! {
    /// Identifies a topic. A new topic of the same name gets a new id.
    TopicId(u64), "topic-";
    /// Identifies a range in the whole cluster, unlike its index in the topic. Never reused.
    RangeId(u64), "range-";
    /// Identifies a segment in the whole cluster. Never reused.
    SegmentId(u64), "seg-";
    /// Identifies a segd node across restarts.
    NodeId(u32), "segd-";
    /// Identifies one run of a node's process; each start raises the number. The roles of primary
    /// and recovery agent end with the incarnation that held them.
    Incarnation(u64), "incarnation-";
    /// The fencing number of a segment's writer: 0 for the primary, higher for each recovery.
    Epoch(u64), "e";
    /// The position of a record in its range, from 0. An offset named `end` is exclusive.
    Offset(u64), "";
    /// Identifies a producer session. Its high bits name a principal, and the others are random.
    ProducerId(u64), "p-";
}

impl Offset {
    /// Returns `self + records`, saturating.
    #[must_use]
    pub fn plus(self, records: u64) -> Offset {
        Offset(self.0.saturating_add(records))
    }

    /// Records between `self` (inclusive) and `end` (exclusive); 0 when `end` is not above `self`.
    #[must_use]
    pub fn until(self, end: Offset) -> u64 {
        end.0.saturating_sub(self.0)
    }
}

impl Epoch {
    /// The epoch of the segment's own primary.
    pub const PRIMARY: Epoch = Epoch(0);
}

/// A time on one process's monotonic clock, in microseconds. The cores get it as an argument and
/// never read a clock.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Tick(pub u64);

impl Tick {
    /// The moment `micros` later.
    #[must_use]
    pub fn after_us(self, micros: u64) -> Tick {
        Tick(self.0.saturating_add(micros))
    }

    /// The moment `ms` milliseconds later.
    #[must_use]
    pub fn after_ms(self, ms: u64) -> Tick {
        self.after_us(ms.saturating_mul(1000))
    }

    /// Returns the microseconds from `earlier` to `self`, or 0 if `earlier` is later.
    #[must_use]
    pub fn since(self, earlier: Tick) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// W3C trace context in binary form: 16 bytes trace id, 8 bytes span id, 1 byte flags. Travels in
/// frames and roll messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TraceContext {
    pub trace_id: u128,
    pub span_id: u64,
    /// The W3C trace flags. Bit 0 means that the trace is sampled.
    pub flags: u8,
}
