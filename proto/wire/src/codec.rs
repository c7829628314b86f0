//! Encodes and decodes values. The first byte of each encoding is its version.
//!
//! | use | functions | first byte | then |
//! | --- | --- | --- | --- |
//! | disks, logs, etcd, admin calls | [`store`], [`load`] | [`STORAGE_VERSION`] | MessagePack |
//! | Raft's messages | [`encode`], [`decode`] | [`MESSAGE_VERSION`] | postcard |
//!
//! Stored bytes name their fields and variants, so a type may reorder them, and may gain a field
//! that has a default. [`crate::message`] encodes all other messages.
//! `docs/internals/formats.md` says which change needs a new format level.

use std::fmt::Display;

use crate::typed_reader::TypedReader;
use postcard::{DecodeError, DeserializerError};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// The lowest format level of a cluster in which this release can run.
pub const OLDEST_LEVEL: u32 = LEVEL_OF_0_3;

/// The format level of release 0.1.0, and of an empty log. Every release reads what it has stored.
pub const FIRST_LEVEL: u32 = 2;

/// Tells an operator how a cluster reaches [`OLDEST_LEVEL`].
pub const UPGRADE_FIRST: &str = "upgrade one release at a time up to seamlog 0.3.0, run \
                                 `seam cluster finish-upgrade` after each, and then start this one";

/// Tells the user of a client that does not know [`OLDEST_LEVEL`] why a service refuses it.
pub const CLIENT_TOO_OLD: &str =
    "this cluster no longer serves clients before seamlog 0.3.0: update this client";

/// The format level of all that release 0.2.0 stores or sends and 0.1.0 cannot read.
pub const LEVEL_OF_0_2: u32 = 3;

/// The format level of all that release 0.3.0 stores or sends and 0.2.0 cannot read.
pub const LEVEL_OF_0_3: u32 = 4;

/// The format level of all that release 0.4.0 stores or sends and 0.3.0 cannot read.
pub const LEVEL_OF_0_4: u32 = 5;

/// The highest format level that this release knows. No process may store or send what a level has
/// introduced before the cluster has reached that level.
pub const NEWEST_LEVEL: u32 = LEVEL_OF_0_4;

/// The version of the encoding of stored values. A new field or variant does not change it.
pub const STORAGE_VERSION: u8 = 2;

/// The version of the encoding of messages, in frames and inside gRPC. Processes that differ in it
/// cannot talk to each other, so a new message does not change it.
pub const MESSAGE_VERSION: u8 = 2;

/// The release of this program, as errors and folders name it.
pub const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// Why bytes did not decode. `found` is their version, and `known` the one that this release
/// writes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// A later release wrote the bytes. They are not corrupt: never repair or delete them.
    #[error(
        "format {found} is newer than format {known} of seamlog {RELEASE}: run a later release"
    )]
    Newer { found: u8, known: u8 },
    /// The bytes have a format that this release no longer reads.
    #[error(
        "format {found} is older than format {known} of seamlog {RELEASE}: run the release that \
         wrote it"
    )]
    Older { found: u8, known: u8 },
    /// The bytes are not a value of the expected type.
    #[error("the bytes are malformed: {0}")]
    Malformed(String),
}

/// Encodes `value` for a disk, a log or etcd. The caller adds framing and a checksum.
#[inline(never)]
pub fn store<T: Serialize + ?Sized>(value: &T) -> Vec<u8> {
    let mut bytes = vec![STORAGE_VERSION];
    rmp_serde::encode::write_named(&mut bytes, value).expect("plain data always encodes");
    bytes
}

/// Decodes what [`store`] wrote. Skips fields that `T` does not have. Refuses trailing bytes.
pub fn load<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    let mut decoder = TypedReader::new(body(bytes, STORAGE_VERSION)?);
    let value = T::deserialize(&mut decoder).map_err(malformed)?;
    nothing_left(decoder.rest)?;
    Ok(value)
}

/// Like [`store`], but compresses the result as one LZ4 block after its length, a little-endian
/// u32. Use it inside another stored value, for a long list that repeats its field names.
pub fn store_compressed<T: Serialize + ?Sized>(value: &T) -> Box<[u8]> {
    compress(&store(value))
}

fn compress(bytes: &[u8]) -> Box<[u8]> {
    lz4_flex::block::compress_prepend_size(bytes)[..].into()
}

/// Decodes what [`store_compressed`] wrote.
pub fn load_compressed<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    load(&decompress(bytes)?)
}

fn decompress(bytes: &[u8]) -> Result<Vec<u8>, CodecError> {
    let (len, block) = lz4_flex::block::uncompressed_size(bytes).map_err(malformed)?;
    // LZ4 expands by less than this factor, so a wrong length cannot exhaust the memory.
    if len / 256 > block.len() {
        return Err(malformed("the length of a compressed block is too large"));
    }
    lz4_flex::block::decompress(block, len).map_err(malformed)
}

/// Encodes `value` by position, so its type can never gain a field.
pub fn encode<T: Serialize + ?Sized>(value: &T) -> Vec<u8> {
    let mut bytes = vec![MESSAGE_VERSION];
    postcard::to_extend(value, &mut bytes).expect("plain data always encodes");
    bytes
}

/// Decodes what [`encode`] wrote. Refuses trailing bytes and any other message version.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    let (value, rest) =
        postcard::take_from_bytes(body(bytes, MESSAGE_VERSION)?).map_err(|why| match why {
            DeserializerError::Decode(DecodeError::Pop(_)) => malformed("they end too soon"),
            other => malformed(other),
        })?;
    nothing_left(rest)?;
    Ok(value)
}

/// Implements `Serialize` and `Deserialize` for a struct as a row of the listed fields, without
/// their names. Use it for values that are stored by the thousand. The list is the format.
#[macro_export]
macro_rules! stored_as_row {
    ($type:ident: $($field:ident),+) => {
        impl serde::Serialize for $type {
            fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
                serde::Serialize::serialize(&($(&self.$field,)+), to)
            }
        }

        impl<'de> serde::Deserialize<'de> for $type {
            fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
                let ($($field,)+) = serde::Deserialize::deserialize(from)?;
                Ok($type { $($field),+ })
            }
        }
    };
}

/// Returns the bytes after the version, which must be `known`.
pub(crate) fn body(bytes: &[u8], known: u8) -> Result<&[u8], CodecError> {
    let Some((&found, body)) = bytes.split_first() else {
        return Err(malformed("there are none"));
    };
    if found > known {
        Err(CodecError::Newer { found, known })
    } else if found < known {
        Err(CodecError::Older { found, known })
    } else {
        Ok(body)
    }
}

pub fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

pub(crate) fn nothing_left(rest: &[u8]) -> Result<(), CodecError> {
    match rest.len() {
        0 => Ok(()),
        left => Err(malformed(format!("{left} bytes follow the value"))),
    }
}

fn malformed(why: impl Display) -> CodecError {
    // serde quotes a string that it did not expect, and a peer chooses its length.
    CodecError::Malformed(why.to_string().chars().take(1024).collect())
}
