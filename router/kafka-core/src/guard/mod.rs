//! Checks a request's bounds before it is decoded (ADR 57).
//!
//! The decoder reserves as much memory as an array's count claims, so ten bytes could end the
//! process. A request reaches it only as a [`Guarded`], whose items are all there and not too many.

#[cfg(test)]
mod tests;
mod walk;

use crate::apis::{self, APIS, Api, Request};
use bytes::Bytes;
use kafka_protocol::messages::{ApiKey, RequestHeader};
use seamlog_wire::topic::MAX_NAME_LEN;
use thiserror::Error;
use walk::Walk;

/// The size of the key, the version and the correlation id, with which every request begins.
pub const HEAD_BYTES: usize = 8;
const MAX_PRODUCE_BYTES: usize = 32 << 20;
const MAX_OTHER_BYTES: usize = 1 << 20;
/// The most array items and tagged fields of one request, together.
const MAX_ITEMS: usize = 100_000;
/// Kafka's limit. Older versions cannot carry a longer string to the other members of a group.
const MAX_TEXT_BYTES: usize = i16::MAX as usize;
/// Handlers compare and copy a topic's name for each of its partitions. This bounds that work.
const MAX_REPEATED_BYTES: usize = MAX_ITEMS * MAX_NAME_LEN;
/// An estimate of the memory that one decoded item and its part of the answer take.
const ITEM_BYTES: usize = 256;

/// Why the router does not read a request. The protocol has no answer for these, so the router
/// closes the connection.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum BadRequest {
    #[error("the client speaks TLS at a plain port; set its security.protocol to PLAINTEXT")]
    Tls,
    #[error(
        "a request claims {bytes} bytes, and must have {HEAD_BYTES} to {max}; check that this is \
         a Kafka client, and lower the size of its requests"
    )]
    Size { bytes: usize, max: usize },
    #[error(
        "the router does not offer version {version} of the request with the key {key}; let the \
         client negotiate versions, and see docs/reference/kafka.md"
    )]
    NotOffered { key: i16, version: i16 },
    #[error("a length in a request does not fit the request's size; check the client")]
    Length,
    #[error("a request has more than {MAX_ITEMS} items; split it")]
    TooManyItems,
    #[error("a string in a request is too long; shorten the client's names and ids")]
    LongText,
    #[error("a request does not decode: {0}; check the client")]
    Undecodable(String),
}

/// Returns the size of the frame that follows `prefix`, if any request may have that size.
pub fn frame_bytes(prefix: [u8; 4]) -> Result<usize, BadRequest> {
    if let [0x16, 0x03, ..] = prefix {
        return Err(BadRequest::Tls);
    }
    within(u32::from_be_bytes(prefix) as usize, MAX_PRODUCE_BYTES)
}

fn within(bytes: usize, max: usize) -> Result<usize, BadRequest> {
    if !(HEAD_BYTES..=max).contains(&bytes) {
        return Err(BadRequest::Size { bytes, max });
    }
    Ok(bytes)
}

/// What the first [`HEAD_BYTES`] of a request say.
#[derive(Clone, Copy)]
pub struct Head {
    pub api: &'static Api,
    /// The version in which to answer.
    pub version: i16,
    pub correlation_id: i32,
    /// True for ApiVersions in an unknown version. Clients expect that answer in version 0.
    is_unknown: bool,
}

impl Head {
    /// Reads the `start` of a frame of `frame_bytes`. Fails unless the router takes a request of
    /// this kind, version and size.
    pub fn parse(start: &[u8], frame_bytes: usize) -> Result<Head, BadRequest> {
        let mut walk = Walk::new(start, 0, false);
        let key = i16::from_be_bytes(walk.take()?);
        let version = i16::from_be_bytes(walk.take()?);
        let correlation_id = i32::from_be_bytes(walk.take()?);
        let api = APIS.iter().find(|api| api.key as i16 == key);
        let api = api
            .filter(|api| api.versions.contains(&version) || api.key == ApiKey::ApiVersions)
            .ok_or(BadRequest::NotOffered { key, version })?;
        if api.key != ApiKey::Produce {
            within(frame_bytes, MAX_OTHER_BYTES)?;
        }
        let is_unknown = !api.versions.contains(&version);
        let version = if is_unknown { 0 } else { version };
        Ok(Head {
            api,
            version,
            correlation_id,
            is_unknown,
        })
    }

    fn header_version(&self) -> i16 {
        self.api.key.request_header_version(self.version)
    }
}

/// A request that is safe to decode.
pub struct Guarded {
    head: Head,
    frame: Bytes,
    items: usize,
}

impl Guarded {
    /// Checks a frame without its size prefix, and allocates nothing. Like Kafka it ignores bytes
    /// after the last field.
    pub fn check(frame: Bytes) -> Result<Guarded, BadRequest> {
        let head = Head::parse(&frame, frame.len())?;
        let items = if head.is_unknown {
            0
        } else {
            let is_flexible = head.header_version() >= 2;
            Walk::new(&frame[HEAD_BYTES..], head.version, is_flexible).request(head.api.fields)?
        };
        Ok(Guarded { head, frame, items })
    }

    pub fn head(&self) -> Head {
        self.head
    }

    /// Estimates the memory that the request takes once it is decoded.
    pub fn memory_bytes(&self) -> usize {
        self.frame.len() + self.items * ITEM_BYTES
    }

    /// Decodes the request, whose strings and batches stay slices of the frame. Fails for a string
    /// that is not UTF-8, and for a null where the protocol allows none.
    pub fn decode(self) -> Result<(RequestHeader, Request), BadRequest> {
        let (head, mut frame) = (self.head, self.frame);
        if head.is_unknown {
            return Ok((RequestHeader::default(), Request::UnknownApiVersions));
        }
        let header = apis::decode(&mut frame, head.header_version())?;
        Ok((header, (head.api.decode)(&mut frame, head.version)?))
    }
}
