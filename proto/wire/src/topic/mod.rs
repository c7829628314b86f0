//! The settings of a topic, and the rules for its name.
//!
//! Each setting is declared once, in the table below. Its bound check, its flag, its help and its
//! line in `seam topic describe` all come from there. To add a setting, add a row that ends with
//! the newest format level. Stored settings that lack the row get its default, so the default must
//! mean what such topics did before. `docs/internals/formats.md` lists the other steps.

mod defaults;
pub mod kafka;
mod setting;

pub use crate::choice::UnknownWord;
pub use defaults::{AlterDefaults, NewTopic};
pub use setting::{ANY, SettingUnit, TopicSetting};

use crate::Quorum;
use crate::batch::{MAX_BATCH_BYTES, MAX_RECORD_BYTES};
use crate::choice::Choice;
use crate::codec::{LEVEL_OF_0_2, LEVEL_OF_0_3};
use crate::units::FOREVER_MS;
use SettingUnit::{Bytes, Count, Millis, Word};
use serde::{Deserialize, Serialize};
use setting::topic_settings;
use strum::{Display, EnumMessage, EnumString, VariantArray, VariantNames};
use thiserror::Error;

/// The most ranges of one topic.
pub const MAX_RANGES: u32 = 1024;
/// Release 0.2 allowed no more ranges than this. A group's entry with more has a later format.
pub const MAX_RANGES_OF_0_2: u32 = 256;
/// The most characters in a topic's name.
pub const MAX_NAME_LEN: usize = 249;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// With a bucket and no `max-age`, a segment with records rolls at this age.
pub const BUCKET_ROLL_AGE_MS: u64 = HOUR_MS;

/// Retention and compaction make no segment roll that is younger than this.
pub const MIN_ROLL_AGE_MS: u64 = 5_000;

// name: type = default, flag, unit, bounds[, the format level that added it];
topic_settings! {
    fixed {
        /// Number of ranges: parts of the topic that are each ordered and written independently.
        /// `seam topic add-ranges` raises it.
        ranges: u32 = 1, "ranges", Count, 1..=MAX_RANGES as u64;
        /// What an acknowledgement guarantees.
        ack: AckMode = AckMode::default(), "ack", Word(AckMode::words), ANY;
    }
    alterable {
        /// Number of copies of each segment. A change applies to old segments too.
        replicas: u8 = 3, "replicas", Count, 1..=7;
        /// Number of replicas that must hold a record before it is acknowledged: at most all, and
        /// at least 2 if there are several. Without the flag, `seam topic create` takes a majority,
        /// and a majority stays a majority when the number of replicas changes.
        ack_quorum: u8 = 2, "ack-quorum", Count, 1..=7;
        /// How metad chooses the nodes of a new segment.
        placement: Placement = Placement::default(), "placement", Word(Placement::words), ANY;
        /// When the primary asks metad to prepare the next segment.
        anticipation: Anticipation = Anticipation::default(),
            "anticipation", Word(Anticipation::words), ANY;
        /// The size at which a segment rolls: its hard cap.
        segment_bytes: u64 = 1 << 30, "segment-bytes", Bytes, 16 << 10..=64 << 30;
        /// The number of records at which a segment rolls; 0 means no limit.
        segment_records: u64 = 0, "segment-records", Count, ANY;
        /// The age, such as 10m, at which a segment that has records rolls; 0 means no limit, or 1h
        /// with a bucket. A restore from the bucket loses about this much.
        max_age_ms: u64 = 0, "max-age", Millis, ANY;
        /// metad deletes the whole topic when nobody has written to it for this long; 0 means no
        /// limit. This removes the logs of unused consumer groups. It needs a topic with one range
        /// and no retention age. Only the time during which metad has a leader counts.
        expire_ms: u64 = 0, "expire-after", Millis, ANY;
        /// Each range keeps at least this size, such as 10GiB, of its newest sealed segments, and
        /// deletes older segments whole; 0 means no limit.
        retention_bytes: u64 = 0, "retention-bytes", Bytes, ANY;
        /// How long a record is kept, such as 7d; 0 means no limit. It is deleted within a further
        /// tenth of that time, plus some seconds. Only time during which metad has a leader counts.
        retention_ms: u64 = 0, "retention-age", Millis, ANY;
        /// The largest record that routers accept, with its key and headers. For a Kafka client
        /// it limits the whole batch, after compression. A new value may be at most 8MiB.
        max_record_bytes: u32 = MAX_RECORD_BYTES as u32,
            "max-record-bytes", Bytes, 1..=i32::MAX as u64, LEVEL_OF_0_2;
        /// Whether retention or compaction removes old records, or both.
        cleanup: Cleanup = Cleanup::default(),
            "cleanup", Word(Cleanup::words), ANY, LEVEL_OF_0_2;
        /// Whose clock gives a record its timestamp. A change applies at once, to new records.
        timestamps: Timestamps = Timestamps::default(),
            "timestamps", Word(Timestamps::words), ANY, LEVEL_OF_0_3;
        /// Compaction is due when this share of a range's sealed bytes is not compacted yet.
        min_dirty_percent: u8 = 50, "min-dirty-percent", Count, 0..=100, LEVEL_OF_0_3;
        /// Compaction leaves a segment alone until it has been sealed for this long.
        min_compaction_lag_ms: u64 = 0,
            "min-compaction-lag", Millis, 0..=FOREVER_MS, LEVEL_OF_0_3;
        /// Compaction is due when a record is this old, or 10s if that is more; 0 means no limit.
        /// In any topic, the records that `delete-records` removes leave the disks after this time.
        max_compaction_lag_ms: u64 = 7 * DAY_MS, "max-compaction-lag", Millis, ANY, LEVEL_OF_0_3;
        /// How long readers get a tombstone after compaction has removed its key's older records.
        tombstone_retention_ms: u64 = DAY_MS,
            "tombstone-retention", Millis, 0..=FOREVER_MS, LEVEL_OF_0_3;
        /// Whether sealed segments go to the cluster's bucket. A change applies to old ones too.
        bucket: BucketMode = BucketMode::default(),
            "bucket", Word(BucketMode::words), ANY, LEVEL_OF_0_3;
        /// With a bucket, the nodes keep a segment for this long after its seal, or less if their
        /// disks run low. With forever they keep all, and the bucket only serves restores.
        local_age_ms: u64 = HOUR_MS, "local-age", Millis, 0..=FOREVER_MS, LEVEL_OF_0_3;
    }
}

/// What happens to a topic's old records. It is Kafka's `cleanup.policy`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[derive(Display, EnumMessage, EnumString, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
#[strum(parse_err_ty = UnknownWord, parse_err_fn = Self::unknown)]
pub enum Cleanup {
    /// Retention deletes old records.
    #[default]
    Delete,
    /// Compaction keeps the last record of each key. Records need keys, and retention is off.
    Compact,
    /// Like compact, but retention deletes old records too.
    CompactDelete,
}

impl Choice for Cleanup {
    const SETTING: &str = "cleanup";
}

impl Cleanup {
    /// Returns whether the topic asks for compaction. Routers then refuse a record without a key.
    pub fn needs_keys(self) -> bool {
        self != Cleanup::Delete
    }

    /// Returns whether the topic's retention limits apply.
    pub fn applies_retention(self) -> bool {
        self != Cleanup::Compact
    }
}

/// Whose clock gives a record its timestamp. It is Kafka's `message.timestamp.type`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[derive(Display, EnumMessage, EnumString, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
#[strum(parse_err_ty = UnknownWord, parse_err_fn = Self::unknown)]
pub enum Timestamps {
    /// A record keeps the timestamp of its producer.
    #[default]
    CreateTime,
    /// The router sets the time of the append.
    AppendTime,
}

impl Choice for Timestamps {
    const SETTING: &str = "timestamps";
}

/// Whether a topic uses the cluster's bucket. It is Kafka's `remote.storage.enable`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[derive(Display, EnumMessage, EnumString, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
#[strum(parse_err_ty = UnknownWord, parse_err_fn = Self::unknown)]
pub enum BucketMode {
    /// All records stay on the nodes. Those in the bucket come back.
    #[default]
    Off,
    /// The nodes upload each sealed segment, and delete their copies after the local age.
    On,
}

impl Choice for BucketMode {
    const SETTING: &str = "bucket";
}

/// When the primary announces a roll. The modes differ only in the soft mark.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[derive(Display, EnumMessage, EnumString, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
#[strum(parse_err_ty = UnknownWord, parse_err_fn = Self::unknown)]
pub enum Anticipation {
    /// Before the segment is full, as early as the write rate and recent rolls require.
    #[default]
    Soft,
    /// As soon as the segment opens, so that a successor is ready for unplanned rolls too.
    AtOpen,
    /// Only when the segment is full, so appends wait for the successor. For comparisons.
    Off,
}

impl Choice for Anticipation {
    const SETTING: &str = "anticipation";
}

/// What an acknowledgement guarantees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[derive(Display, EnumMessage, EnumString, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
#[strum(parse_err_ty = UnknownWord, parse_err_fn = Self::unknown)]
pub enum AckMode {
    /// An ack quorum has synced the record to disk.
    #[default]
    Durable,
    /// An ack quorum has received the record. It can be lost if they all crash at once.
    Replicated,
}

impl Choice for AckMode {
    const SETTING: &str = "ack";
}

/// How metad chooses the nodes of a new segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[derive(Display, EnumMessage, EnumString, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
#[strum(parse_err_ty = UnknownWord, parse_err_fn = Self::unknown)]
pub enum Placement {
    /// Spread over failure domains first, then choose by load and free space.
    #[default]
    Balanced,
    /// Take the next nodes in order, but spread over failure domains.
    RoundRobin,
    /// Keep the primary on its node, and choose the followers as in balanced.
    Sticky,
}

impl Choice for Placement {
    const SETTING: &str = "placement";
}

/// Why a topic's name or settings are refused.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum TopicConfigError {
    #[error(
        "topic name {0:?} is not 1 to {MAX_NAME_LEN} of the characters a-z A-Z 0-9 . _ -, \
         or begins with . or -"
    )]
    Name(String),
    #[error(
        "cannot use {0:?}: topics that begin with {INTERNAL_PREFIX:?} belong to Seamlog itself"
    )]
    Reserved(String),
    #[error("{setting} must be {bounds}, not {value}")]
    OutOfBounds {
        setting: &'static str,
        bounds: String,
        value: String,
    },
    #[error("ack quorum {quorum} is larger than the number of replicas ({replicas})")]
    Quorum { quorum: u8, replicas: u8 },
    #[error("ack quorum 1 of {0} replicas could lose acked records with one disk; use at least 2")]
    QuorumOfOne(u8),
    #[error("expire-after needs a topic with one range and no retention-age; leave it out")]
    CannotExpire,
    #[error("{0:.100} can have no default; give it when you create a topic")]
    NoDefault(String),
    #[error("routers refuse a batch above 8 MiB, so a topic's limit for records cannot be higher")]
    RecordTooLarge,
}

impl TopicConfig {
    /// Returns the quorum sizes of the topic's segments.
    #[doc(hidden)]
    pub fn quorum(&self) -> Quorum {
        Quorum {
            replicas: self.replicas.into(),
            ack: self.ack_quorum.into(),
        }
    }

    /// Returns the age at which a segment with records rolls; 0 means no limit. Retention deletes
    /// whole segments, so none spans more than a tenth of `retention_ms`, or 5 s if that is more.
    #[doc(hidden)]
    pub fn roll_age_ms(&self) -> u64 {
        let own = (self.max_age_ms > 0).then_some(self.max_age_ms);
        let own = own.or(self.uploads().then_some(BUCKET_ROLL_AGE_MS));
        let tenth = (self.retention_ms > 0).then(|| (self.retention_ms / 10).max(MIN_ROLL_AGE_MS));
        let limits = [own, tenth, self.half_compaction_lag_ms()];
        limits.into_iter().flatten().min().unwrap_or(0)
    }

    /// Returns whether the topic's sealed segments go to the bucket.
    pub fn uploads(&self) -> bool {
        self.bucket == BucketMode::On
    }

    /// Returns whether uploaded segments also leave the nodes' disks.
    pub fn offloads(&self) -> bool {
        self.uploads() && self.local_age_ms < FOREVER_MS
    }

    /// Returns whether compactions run for the topic.
    pub fn is_compacted(&self) -> bool {
        self.cleanup.needs_keys() && self.min_compaction_lag_ms < FOREVER_MS
    }

    /// Returns half of the maximal lag, if one applies. A head with records rolls at this age, and
    /// a compaction is due this long after the roll.
    #[doc(hidden)]
    pub fn half_compaction_lag_ms(&self) -> Option<u64> {
        let applies = self.is_compacted() && self.max_compaction_lag_ms > 0;
        applies.then(|| (self.max_compaction_lag_ms / 2).max(MIN_ROLL_AGE_MS))
    }

    /// Checks the bounds of every setting, and that the ack quorum is at most the replica count
    /// and, with several replicas, at least 2.
    pub fn validate(&self) -> Result<(), TopicConfigError> {
        for setting in Self::SETTINGS {
            setting.check(self)?;
        }
        let (quorum, replicas) = (self.ack_quorum, self.replicas);
        if quorum > replicas {
            return Err(TopicConfigError::Quorum { quorum, replicas });
        }
        if quorum == 1 && replicas > 1 {
            return Err(TopicConfigError::QuorumOfOne(replicas));
        }
        if self.expire_ms > 0 && (self.ranges > 1 || self.retention_ms > 0) {
            return Err(TopicConfigError::CannotExpire);
        }
        Ok(())
    }

    /// Like [`Self::validate`], and also refuses a limit that routers would not keep, unless `old`
    /// has it too. Earlier releases have stored such limits.
    #[doc(hidden)]
    pub fn validate_change(&self, old: &TopicConfig) -> Result<(), TopicConfigError> {
        let limit = self.max_record_bytes;
        if limit != old.max_record_bytes && limit as usize > MAX_BATCH_BYTES {
            return Err(TopicConfigError::RecordTooLarge);
        }
        self.validate()
    }
}

/// The name prefix of Seamlog's own topics, such as the logs of consumer groups. No rule for topics
/// matches them, and the SDK does not let users create, write or delete them.
pub const INTERNAL_PREFIX: &str = "seam.";
/// The name prefix of the logs of groups with plain names.
pub const GROUP_PREFIX: &str = "seam.group.";
/// The log of any other group has this prefix before a hash of the name.
pub const HASHED_PREFIX: &str = "seam.kgroup.";

/// Returns whether `name` begins with [`INTERNAL_PREFIX`].
pub fn is_internal(name: &str) -> bool {
    name.starts_with(INTERNAL_PREFIX)
}

/// Returns whether the topic with this name is the log of a consumer group.
pub fn is_group_log(name: &str) -> bool {
    name.starts_with(GROUP_PREFIX) || name.starts_with(HASHED_PREFIX)
}

/// Like [`validate_name`], but also rejects the names of internal topics.
pub fn validate_user_name(name: &str) -> Result<(), TopicConfigError> {
    validate_name(name)?;
    if is_internal(name) {
        Err(TopicConfigError::Reserved(name.to_owned()))
    } else {
        Ok(())
    }
}

/// Checks a topic's name: 1 to 249 of `a-z A-Z 0-9 . _ -`. It must not begin with `.` or `-`, which
/// mean something else in paths and on command lines.
pub fn validate_name(name: &str) -> Result<(), TopicConfigError> {
    let good = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    if (1..=MAX_NAME_LEN).contains(&name.len())
        && name.chars().all(good)
        && !name.starts_with(['.', '-'])
    {
        Ok(())
    } else {
        Err(TopicConfigError::Name(name.to_owned()))
    }
}
