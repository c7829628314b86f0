//! The names in the bucket. Several clusters may share one bucket.
//!
//! ```text
//! segments/CLUSTER/RANGE-START-SEGMENT-VERSION-TAG
//! backups/CLUSTER/LINEAGE/VERSION-TIME-TAG
//! garbage/CLUSTER/LINEAGE/VERSION-TIME-TAG
//! ```
//!
//! A parser accepts only what this file writes, so no node deletes anything else.

use super::Object;
use crate::identity::{ClusterId, Lineage};
use crate::meta::SegmentView;
use crate::{Offset, RangeId, SegmentId};
use serde::{Deserialize, Serialize};

/// A folder at the top of the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum Folder {
    Segments,
    /// The backups of metad. They hold the verifiers of the users' passwords.
    Backups,
    /// The lists of the objects that a garbage collection will delete.
    Garbage,
}

impl Folder {
    /// Returns the part of this folder that belongs to `cluster`, with a slash at its end.
    pub fn of(self, cluster: ClusterId) -> String {
        format!("{self}/{cluster}/")
    }
}

/// Names one upload of a segment. The order is that of the segments' ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ObjectName {
    pub segment: SegmentId,
    pub range: RangeId,
    /// The segment's first offset.
    pub start: Offset,
    /// See [`Object::version`].
    pub version: u32,
    pub tag: u64,
}

impl ObjectName {
    /// Returns the name of `object`, which belongs to this segment.
    pub fn new(segment: SegmentId, range: RangeId, start: Offset, object: &Object) -> ObjectName {
        ObjectName {
            segment,
            range,
            start,
            version: object.version,
            tag: object.tag,
        }
    }

    /// Returns the name of the view's object, unless it has none or the segment is being deleted.
    pub fn of(view: &SegmentView) -> Option<ObjectName> {
        let start = view.state.retained_start()?;
        let object = view.object.as_ref()?;
        Some(Self::new(view.spec.id, view.spec.range, start, object))
    }

    pub fn path(&self, cluster: ClusterId) -> String {
        Folder::Segments.of(cluster) + &self.file_name()
    }

    /// Returns the last part of the path.
    pub fn file_name(&self) -> String {
        let range = self.range.0;
        let start = self.start.0;
        let segment = self.segment.0;
        let (version, tag) = (self.version, self.tag);
        format!("{range}-{start:020}-{segment}-{version}-{tag:016x}")
    }

    /// Returns `None` unless `path` names an object of `cluster`.
    pub fn parse(path: &str, cluster: ClusterId) -> Option<ObjectName> {
        let mut parts = path.rsplit('/').next()?.split('-');
        let name = ObjectName {
            range: RangeId(parts.next()?.parse().ok()?),
            start: Offset(parts.next()?.parse().ok()?),
            segment: SegmentId(parts.next()?.parse().ok()?),
            version: parts.next()?.parse().ok()?,
            tag: hex(parts.next()?)?,
        };
        (name.path(cluster) == path).then_some(name)
    }
}

/// Names a backup or a list of garbage by the state of metad from which it comes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct DatedName {
    pub cluster: ClusterId,
    pub lineage: Lineage,
    /// The version of the state. Each lineage has higher ones than all lineages before it.
    pub version: u64,
    /// When it was written. `--before` chooses a backup by this time, but `version` gives the
    /// order.
    pub unix_ms: u64,
    /// A random number of the writer, so that no name is written twice.
    pub tag: u64,
}

impl DatedName {
    /// Returns the folder of all names of this lineage, with a slash at its end.
    pub fn folder(&self, folder: Folder) -> String {
        let Lineage { number, tag } = self.lineage;
        format!("{}{number}-{tag:016x}/", folder.of(self.cluster))
    }

    pub fn path(&self, folder: Folder) -> String {
        let folder = self.folder(folder);
        let version = self.version;
        let unix_ms = self.unix_ms;
        format!("{folder}{version:020}-{unix_ms}-{:016x}", self.tag)
    }

    /// Returns `None` unless `path` is such a name in `folder`.
    pub fn parse(path: &str, folder: Folder) -> Option<DatedName> {
        let mut parts = path.split(['/', '-']).skip(2);
        let name = DatedName {
            cluster: ClusterId(hex(parts.next()?)?),
            lineage: Lineage {
                number: parts.next()?.parse().ok()?,
                tag: hex(parts.next()?)?,
            },
            version: parts.next()?.parse().ok()?,
            unix_ms: parts.next()?.parse().ok()?,
            tag: hex(parts.next()?)?,
        };
        (name.path(folder) == path).then_some(name)
    }
}

fn hex(digits: &str) -> Option<u64> {
    u64::from_str_radix(digits, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const OBJECT: &str =
        "segments/cluster-00000000000000ab/7-00000000000000000500-12-3-00000000000000ff";
    const BACKUP: &str = "backups/cluster-00000000000000ab/2-000000000000000c/\
                          00000000000000000077-1700000000000-00000000000000ff";

    #[test]
    fn the_names_of_this_release_stay_readable() {
        let object = ObjectName::parse(OBJECT, ClusterId(0xab)).expect("a name");
        let numbers = (object.range.0, object.start.0, object.segment.0);
        assert_eq!(
            (numbers, object.version, object.tag),
            ((7, 500, 12), 3, 255)
        );
        let backup = DatedName::parse(BACKUP, Folder::Backups).expect("a name");
        let numbers = (backup.cluster.0, backup.lineage.number, backup.version);
        assert_eq!(
            (numbers, backup.unix_ms),
            ((0xab, 2, 77), 1_700_000_000_000)
        );
    }

    #[test]
    fn a_foreign_name_is_not_taken_for_ours() {
        assert_eq!(ObjectName::parse(OBJECT, ClusterId(0xac)), None);
        assert_eq!(DatedName::parse(BACKUP, Folder::Garbage), None);
        for (old, new) in [("-12-", "-012-"), ("ff", "ff-copy"), ("ab/", "ab/old/")] {
            let path = OBJECT.replace(old, new);
            assert_eq!(ObjectName::parse(&path, ClusterId(0xab)), None, "{path}");
        }
    }
}
