//! The reasons for rejecting a frame. After a read error the stream cannot be used any more.

use super::header::Family;
use crate::error::{ErrorCode, WireError};
use thiserror::Error;

/// A frame that cannot be read or written.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum FrameError {
    #[error("bad frame magic {0:#06x}; does the peer speak Seamlog's protocol?")]
    Magic(u16),
    #[error("frame version {0} is unknown; bring both ends to the same release")]
    Version(u8),
    #[error("frame family {0} is unknown; bring both ends to the same release")]
    UnknownFamily(u8),
    #[error("unknown flags {0:#04x} or reserved bytes set; bring both ends to the same release")]
    Reserved(u8),
    #[error("{what} of {len} bytes is above the limit of {limit}; send less in one frame")]
    TooLarge {
        what: &'static str,
        len: u64,
        limit: u64,
    },
    #[error("the frame should have {need} bytes but has {have}")]
    Length { need: usize, have: usize },
    #[error("frame checksum is {computed:#010x}, expected {stored:#010x}; resend on a new stream")]
    Crc { stored: u32, computed: u32 },
    #[error("a {found:?} frame on a stream of {expected:?}")]
    WrongFamily { expected: Family, found: Family },
    /// The message does not decode, and `fault` says why.
    #[error("{family:?} message: {fault}; bring both ends to the same release")]
    Message { family: Family, fault: String },
}

impl From<FrameError> for WireError {
    fn from(error: FrameError) -> Self {
        WireError::refused(ErrorCode::BadFrame, error.to_string())
    }
}
