//! The errors of requests, consumers and group administration, and the checks of settings.

use crate::GroupError;
use seamlog_transport::TlsError;
use seamlog_transport::config::ConfigError;
use seamlog_transport::quic::EndpointError;
use seamlog_wire::topic::TopicConfigError;
use seamlog_wire::{Certainty, ErrorCode, Offset, WireError};
use std::fmt::Debug;
use std::ops::RangeInclusive;
use thiserror::Error;

/// A failure to create a client, a producer or a consumer, or a failed request.
///
/// ```
/// # seamlog::example::run(async |client, _| {
/// use seamlog::{Certainty, Error, ErrorCode, WireError};
/// let error = client.producer("absent").build().await.unwrap_err();
/// assert_eq!(error.code(), Some(ErrorCode::UnknownTopic));
/// assert!(!error.is_retryable() && error.certainty() == Certainty::Definite);
/// if let Error::Request { what, source: WireError { code, detail, .. } } = error {
///     println!("{what} failed with {}: {detail}", code.name());
/// }
/// # Ok(()) });
/// ```
#[derive(Debug, Error)]
pub enum Error {
    /// The settings file cannot be read or parsed.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The settings list no server of the named kind.
    #[error("the settings name no {0}; add at least one to client.toml")]
    NoPeers(&'static str),
    /// The certificates or the key cannot be loaded, or do not fit together.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The local QUIC endpoint cannot be created.
    #[error(transparent)]
    Endpoint(#[from] EndpointError),
    /// A topic's name or settings are invalid.
    #[error(transparent)]
    Topic(#[from] TopicConfigError),
    /// A setting or an argument is invalid. Holds the message.
    #[error("{0}")]
    Setting(String),
    /// The cluster refused the operation `what` or did not answer. The message includes the cause,
    /// so `source()` does not return it again.
    #[error("{what}: {}", describe(.source))]
    Request { what: String, r#source: WireError },
    /// The answer to the operation `what` is malformed.
    #[error("{what}: invalid answer: {detail}; check that client and servers have one version")]
    Protocol { what: String, detail: String },
}

/// Formats `error`, with a warning if the request may have taken effect.
fn describe(error: &WireError) -> String {
    let doubt = match error.certainty {
        Certainty::Definite => "",
        Certainty::Indeterminate => " (it may have happened)",
    };
    format!("{}: {}{doubt}", error.code.name(), error.detail)
}

/// Fails with [`Error::Setting`] and `message` unless `holds` is true.
pub(crate) fn require(holds: bool, message: impl Into<String>) -> Result<(), Error> {
    holds.then_some(()).ok_or(Error::Setting(message.into()))
}

/// Fails with [`Error::Setting`] unless `value`, of the setting `name`, is within `bounds`.
pub(crate) fn require_in<T>(name: &str, value: T, bounds: RangeInclusive<T>) -> Result<(), Error>
where
    T: PartialOrd + Debug,
{
    let min = bounds.start();
    let max = bounds.end();
    let message = format!("{name} must be {min:?} to {max:?}, not {value:?}");
    require(bounds.contains(&value), message)
}

/// Fails with [`Error::Setting`] unless `range` is an index in `topic`, which has `count` ranges.
pub(crate) fn require_range(topic: &str, range: u32, count: u32) -> Result<(), Error> {
    let last = count - 1;
    let message = format!("topic {topic:?} has no range {range}; its ranges are 0 to {last}");
    require(range < count, message)
}

impl Error {
    /// Returns a function for `map_err` that names `what` as the operation that failed.
    pub(crate) fn during(what: impl Into<String>) -> impl FnOnce(WireError) -> Error {
        let what = what.into();
        |source| Error::Request { what, source }
    }

    /// Returns the cause's code for `Request`, `InvalidArgument` for `Topic` and `Setting`, and
    /// otherwise `None`.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Error::Request { source, .. } => Some(source.code),
            Error::Topic(_) | Error::Setting(_) => Some(ErrorCode::InvalidArgument),
            _ => None,
        }
    }

    /// Whether the same request may succeed later. Only a `Request` error can be retryable.
    pub fn is_retryable(&self) -> bool {
        matches!(self, Error::Request { source, .. } if source.retryable)
    }

    /// Returns `Indeterminate` if the request may have taken effect, as after every `Protocol`
    /// error. All local errors are `Definite`.
    pub fn certainty(&self) -> Certainty {
        match self {
            Error::Request { source, .. } => source.certainty,
            Error::Protocol { .. } => Certainty::Indeterminate,
            _ => Certainty::Definite,
        }
    }
}

/// An error that a consumer yields. `range` is the index of the affected range. A consumer survives
/// broken connections and server restarts without an error.
///
/// [`ConsumeError::Trimmed`] and [`ConsumeError::Lost`] report missed records, and
/// [`ConsumeError::NoCopy`] unavailable ones. The consumer continues after these three. Every other
/// error ends it.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// let mut consumer = client.consumer(topic).build().await?;
/// client.admin().delete_topic(topic).await?;
/// let error = loop {
///     match consumer.next().await.unwrap() {
///         Ok(record) => println!("{:?}", record.value),
///         Err(missed) if missed.is_passing() => eprintln!("{missed}"),
///         Err(error) => break error,
///     }
/// };
/// assert!(matches!(error, seamlog::ConsumeError::TopicDeleted { .. }));
/// # Ok(()) });
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ConsumeError {
    /// Retention deleted the records `from..start` before they were read. The consumer reports this
    /// once and continues at `start`.
    #[error(
        "range {range}: retention deleted offsets {from} to {} before they were read",
        start.0.saturating_sub(1)
    )]
    Trimmed {
        range: u32,
        from: Offset,
        start: Offset,
    },
    /// The log skips the offsets `from..next`, because an operator accepted their loss or
    /// bootstrapped the cluster again. Records at these offsets that were read earlier are no
    /// longer in the log. The consumer reports this once and continues at `next`.
    #[error(
        "range {range}: any records at offsets {from} to {} are lost; an operator has accepted \
         that, or restored the cluster",
        next.0.saturating_sub(1)
    )]
    Lost {
        range: u32,
        from: Offset,
        next: Offset,
    },
    /// No live node can serve the next record. `error` has the code [`ErrorCode::NoCopy`] with the
    /// offsets, and names the nodes that had them. The consumer reports this once, skips nothing
    /// and keeps trying. Its other ranges continue.
    #[error("range {range}: {}", describe(.error))]
    NoCopy { range: u32, error: WireError },
    #[error("topic {topic:?}: {detail}")]
    UnknownTopic { topic: String, detail: String },
    /// The topic was deleted after the consumer was built. If it has been created again, `detail`
    /// says so, and a new consumer can read it.
    #[error("topic {topic:?}: {detail}")]
    TopicDeleted { topic: String, detail: String },
    /// The start offset is beyond the end of the range.
    #[error("range {range}: {detail}")]
    OffsetOutOfRange { range: u32, detail: String },
    /// The client may not read the topic or use the group, or it and the routers do not accept each
    /// other's certificates. The text names the remedy.
    #[error("not authorized: {0}")]
    NotAuthorized(String),
    /// The batch at `offset` arrived corrupt on every attempt.
    #[error("range {range}, offset {offset}: the batch is corrupt: {detail}")]
    Corrupt {
        range: u32,
        offset: Offset,
        detail: String,
    },
    /// On every attempt the router skipped from offset `expected` to `found`.
    #[error("range {range}: expected offset {expected}, got {found}; the log or a router is bad")]
    Hole {
        range: u32,
        expected: Offset,
        found: Offset,
    },
    /// A consumer that does not follow gave up, after at most twice `request_timeout_ms` without a
    /// record.
    #[error("range {range}: {}", describe(.error))]
    Unavailable { range: u32, error: WireError },
    /// The cluster refused for another reason.
    #[error("range {range}: {}", describe(.error))]
    Refused { range: u32, error: WireError },
    /// The group member has stopped or, with [`GroupError::NoCopy`], waits for its log.
    #[error(transparent)]
    Group(#[from] GroupError),
}

impl ConsumeError {
    /// Whether the consumer continues after the error, which reports missed or unavailable records.
    pub fn is_passing(&self) -> bool {
        matches!(
            self,
            Self::Trimmed { .. }
                | Self::Lost { .. }
                | Self::NoCopy { .. }
                | Self::Group(GroupError::NoCopy { .. })
        )
    }
}

/// Why a consumer group could not be described or changed.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let group = topic;
/// let described = client.groups().describe(group).await;
/// assert!(matches!(described, Err(seamlog::GroupAdminError::Unknown { .. })));
/// # Ok(()) });
/// ```
#[derive(Debug, Error)]
pub enum GroupAdminError {
    #[error("there is no group {group:?}; `seam group list` shows all groups")]
    Unknown { group: String },
    /// The group has running members; for a reset, only those of its topic count. `members` holds
    /// their labels.
    #[error("group {group:?} is in use by {}; stop its consumers or force it", members.join(", "))]
    InUse { group: String, members: Vec<String> },
    /// The group's log cannot be read or written, or a reset would exceed a limit of the group.
    #[error("group {group:?}: {detail}")]
    Log { group: String, detail: String },
    /// The `offset` of a reset is outside `earliest..=latest`, the ends of the range.
    #[error("range {range} of {topic:?} holds offsets {earliest} to {latest}, not {offset}")]
    OutOfRange {
        topic: String,
        range: u32,
        offset: Offset,
        earliest: Offset,
        latest: Offset,
    },
    /// A request failed, or an argument is invalid.
    #[error(transparent)]
    Cluster(#[from] Error),
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression: the messages named the first offset after the gap as its last one.
    #[test]
    fn the_message_of_a_gap_names_its_last_offset() {
        let range = 0;
        let from = Offset(10);
        let next = Offset(20);
        let start = next;
        for gap in [
            ConsumeError::Trimmed { range, from, start },
            ConsumeError::Lost { range, from, next },
        ] {
            assert!(gap.to_string().contains("offsets 10 to 19 "), "{gap}");
        }
    }
}
