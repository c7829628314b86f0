//! The errors of requests, consumers and group administration, and the checks of settings.

use crate::{ErrorCode, GroupError};
use seamlog_transport::TlsError;
use seamlog_transport::config::ConfigError;
use seamlog_transport::quic::EndpointError;
use seamlog_wire::topic::TopicConfigError;
use seamlog_wire::{Certainty, Offset, WireError};
use std::fmt::{self, Debug};
use std::ops::RangeInclusive;
use thiserror::Error;

type Cause = Box<dyn std::error::Error + Send + Sync>;

/// A failure to create a client, a producer or a consumer, or a failed request.
///
/// ```
/// # seamlog::example::run(async |client, _| {
/// use seamlog::{Certainty, Error, ErrorCode, RequestError};
/// let error = client.producer("absent").build().await.unwrap_err();
/// assert_eq!(error.code(), Some(ErrorCode::UnknownTopic));
/// assert!(!error.is_retryable() && error.certainty() == Certainty::Definite);
/// if let Error::Request { what, source: RequestError { code, detail, .. } } = error {
///     println!("{what} failed with {code}: {detail}");
/// }
/// # Ok(()) });
/// ```
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// The settings file cannot be read or parsed.
    #[error(transparent)]
    Config(Cause),
    /// The settings list no server of the named kind.
    #[error("the settings name no {0}; add at least one to them")]
    NoPeers(&'static str),
    /// The certificates or the key cannot be loaded, or do not fit together.
    #[error(transparent)]
    Tls(Cause),
    /// The local QUIC endpoint cannot be created.
    #[error(transparent)]
    Endpoint(Cause),
    /// A topic's name or settings are invalid.
    #[error(transparent)]
    Topic(Cause),
    /// A setting or an argument is invalid. Holds the message.
    #[error("{0}")]
    Setting(String),
    /// The cluster refused the operation `what` or did not answer. The message includes the cause,
    /// so `source()` does not return it again.
    #[error("{what}: {source}")]
    Request {
        /// The operation, such as `create topic "orders"`.
        what: String,
        /// Why it failed.
        r#source: RequestError,
    },
    /// The answer to the operation `what` is malformed.
    #[error("{what}: invalid answer: {detail}; check that client and servers have one version")]
    Protocol {
        /// The operation, such as `create topic "orders"`.
        what: String,
        /// The cause, for people to read.
        detail: String,
    },
}

/// Lets `?` hide an error of an internal crate in a variant of [`enum@Error`].
macro_rules! causes {
    ($($cause:ty => $variant:ident,)*) => {$(
        #[doc(hidden)]
        impl From<$cause> for Error {
            fn from(cause: $cause) -> Self {
                Error::$variant(cause.into())
            }
        }
    )*};
}

causes! {
    ConfigError => Config,
    TlsError => Tls,
    EndpointError => Endpoint,
    TopicConfigError => Topic,
}

/// Why the cluster has refused a request, or has not answered it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub struct RequestError {
    /// What went wrong.
    pub code: ErrorCode,
    /// Whether the request may have taken effect.
    pub certainty: Certainty,
    /// Whether the same request may succeed later.
    pub retryable: bool,
    /// The cause and the remedy, for people to read.
    pub detail: String,
}

#[doc(hidden)]
impl From<WireError> for RequestError {
    fn from(error: WireError) -> Self {
        RequestError {
            code: error.code.into(),
            certainty: error.certainty,
            retryable: error.retryable,
            detail: error.detail,
        }
    }
}

impl fmt::Display for RequestError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let doubt = match self.certainty {
            Certainty::Definite => "",
            Certainty::Indeterminate => " (it may have happened)",
        };
        write!(f, "{}: {}{doubt}", self.code, self.detail)
    }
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
        |error| Error::Request {
            what,
            source: error.into(),
        }
    }

    /// Returns the cause's code for `Request`, `InvalidArgument` for `Topic` and `Setting`, and
    /// otherwise `None`.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Error::Request { source, .. } => Some(source.code),
            Error::Topic(_) | Error::Setting(_) => Some(ErrorCode::InvalidArgument),
            Error::Config(_)
            | Error::NoPeers(_)
            | Error::Tls(_)
            | Error::Endpoint(_)
            | Error::Protocol { .. } => None,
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

/// An error that a consumer yields. A consumer survives broken connections and server restarts
/// without an error.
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
#[non_exhaustive]
pub enum ConsumeError {
    /// Retention deleted the records `from..start` before they were read. The consumer reports this
    /// once and continues at `start`.
    #[error(
        "range {range}: retention deleted offsets {from} to {} before they were read",
        start.0.saturating_sub(1)
    )]
    Trimmed {
        /// The index of the range.
        range: u32,
        /// The first missing offset.
        from: Offset,
        /// The new log start.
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
        /// The index of the range.
        range: u32,
        /// The first missing offset.
        from: Offset,
        /// The offset after the gap.
        next: Offset,
    },
    /// No live node can serve the next record. `error` has the code [`ErrorCode::NoCopy`] with the
    /// offsets, and names the nodes that had them. The consumer reports this once, skips nothing
    /// and keeps trying. Its other ranges continue.
    #[error("range {range}: {error}")]
    NoCopy {
        /// The index of the range.
        range: u32,
        /// What the cluster has answered.
        error: RequestError,
    },
    /// No topic has this name.
    #[error("topic {topic:?}: {detail}")]
    UnknownTopic {
        /// The name of the topic.
        topic: String,
        /// The cause, for people to read.
        detail: String,
    },
    /// The topic was deleted after the consumer was built. If it has been created again, `detail`
    /// says so, and a new consumer can read it.
    #[error("topic {topic:?}: {detail}")]
    TopicDeleted {
        /// The name of the topic.
        topic: String,
        /// The cause, for people to read.
        detail: String,
    },
    /// The start offset is beyond the end of the range.
    #[error("range {range}: {detail}")]
    OffsetOutOfRange {
        /// The index of the range.
        range: u32,
        /// The cause, for people to read.
        detail: String,
    },
    /// The client may not read the topic or use the group, or it and the routers do not accept each
    /// other's certificates. The text names the remedy.
    #[error("not authorized: {0}")]
    NotAuthorized(String),
    /// The batch at `offset` arrived corrupt on every attempt.
    #[error("range {range}, offset {offset}: the batch is corrupt: {detail}")]
    Corrupt {
        /// The index of the range.
        range: u32,
        /// The first offset of the batch.
        offset: Offset,
        /// The cause, for people to read.
        detail: String,
    },
    /// On every attempt the router skipped from offset `expected` to `found`.
    #[error("range {range}: expected offset {expected}, got {found}; the log or a router is bad")]
    Hole {
        /// The index of the range.
        range: u32,
        /// The offset that was due.
        expected: Offset,
        /// The offset that came.
        found: Offset,
    },
    /// A consumer that does not follow gave up, after at most twice `request_timeout_ms` without a
    /// record.
    #[error("range {range}: {error}")]
    Unavailable {
        /// The index of the range.
        range: u32,
        /// What the cluster has answered.
        error: RequestError,
    },
    /// The cluster refused for another reason.
    #[error("range {range}: {error}")]
    Refused {
        /// The index of the range.
        range: u32,
        /// What the cluster has answered.
        error: RequestError,
    },
    /// The group member has stopped, or has to wait.
    #[error(transparent)]
    Group(#[from] GroupError),
}

impl ConsumeError {
    /// Whether the consumer continues after the error, which reports missed records or a wait.
    pub fn is_passing(&self) -> bool {
        matches!(
            self,
            Self::Trimmed { .. }
                | Self::Lost { .. }
                | Self::NoCopy { .. }
                | Self::Group(GroupError::NoCopy { .. } | GroupError::OldMembers { .. })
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
#[non_exhaustive]
pub enum GroupAdminError {
    /// No group has this name.
    #[error("there is no group {group:?}; `seam group list` shows all groups")]
    Unknown {
        /// The name of the group.
        group: String,
    },
    /// The group has running members; for a reset, only those of its topic count.
    #[error("group {group:?} is in use by {}; stop its consumers or force it", members.join(", "))]
    InUse {
        /// The name of the group.
        group: String,
        /// The labels of those members.
        members: Vec<String>,
    },
    /// The group's log cannot be read or written, or a reset would exceed a limit of the group.
    #[error("group {group:?}: {detail}")]
    Log {
        /// The name of the group.
        group: String,
        /// The cause, for people to read.
        detail: String,
    },
    /// The `offset` of a reset is outside `earliest..=latest`, the ends of the range.
    #[error("range {range} of {topic:?} holds offsets {earliest} to {latest}, not {offset}")]
    OutOfRange {
        /// The name of the topic.
        topic: String,
        /// The index of the range.
        range: u32,
        /// The offset that the reset has asked for.
        offset: Offset,
        /// The log start.
        earliest: Offset,
        /// The offset after the last record.
        latest: Offset,
    },
    /// A request failed, or an argument is invalid.
    #[error(transparent)]
    Cluster(#[from] Error),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_error_can_cross_threads_in_a_box() {
        fn fits<E: std::error::Error + Send + Sync + 'static>() {}
        fits::<Error>();
        fits::<RequestError>();
        fits::<ConsumeError>();
        fits::<GroupAdminError>();
        fits::<GroupError>();
        fits::<crate::CommitError>();
        fits::<crate::SendError>();
        fits::<crate::FlushError>();
        fits::<crate::telemetry::TelemetryError>();
    }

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
