//! The choices of producers and consumers that also travel on the wire, as types of the SDK.

use seamlog_wire::{batch, txn};

/// How a producer compresses the records of a batch. Consumers read all of Kafka's compressions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Compression {
    /// The records are not compressed.
    #[default]
    None,
    /// The records form one LZ4 frame.
    Lz4,
}

impl Compression {
    pub(crate) fn on_wire(self) -> batch::Compression {
        match self {
            Compression::None => batch::Compression::None,
            Compression::Lz4 => batch::Compression::Lz4,
        }
    }
}

#[doc(hidden)]
impl From<batch::Compression> for Compression {
    fn from(compression: batch::Compression) -> Self {
        match compression {
            batch::Compression::None => Compression::None,
            batch::Compression::Lz4 => Compression::Lz4,
        }
    }
}

/// Which records of transactions a consumer gets. Every consumer gets the other records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Isolation {
    /// Only those of committed transactions. The consumer waits at one that is still open.
    #[default]
    Committed,
    /// All of them, at once.
    Uncommitted,
}

impl Isolation {
    pub(crate) fn on_wire(self) -> txn::Isolation {
        match self {
            Isolation::Committed => txn::Isolation::Committed,
            Isolation::Uncommitted => txn::Isolation::Uncommitted,
        }
    }
}
