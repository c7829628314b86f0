//! Checks what metad says about copies against the files on the nodes' disks. It reads every byte
//! and shares no code with segd's store, so it does not rely on what the nodes report.

use crate::files::cannot;
use crate::{Lab, LabRole};
use anyhow::{Context, Result, ensure};
use seamlog::unstable::{
    BucketHealth, ClusterHealth, HealthState, Operator, SegmentInfo, SegmentStatus, TopicInfo,
};
use seamlog_wire::batch::BatchHeader;
use seamlog_wire::bucket::ObjectName;
use seamlog_wire::envelope::{self, EnvelopeKind};
use seamlog_wire::{RangeId, SegmentId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use std::{fs, path::Path, path::PathBuf};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// What a successful audit found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopyAudit {
    /// Number of sealed segments.
    pub segments: u64,
    /// Number of their copies that were read.
    pub copies: u64,
    /// Number of files of sealed segments on nodes that are no longer their holders. metad orders
    /// the deletion of such a *spare* copy after `repair.spare_ms`.
    pub spares: u64,
    /// Number of sealed segments that only the bucket has.
    pub offloaded: u64,
    /// Number of objects that were read. It is 0 unless the bucket is a folder.
    pub objects: u64,
}

impl Lab {
    /// Waits until metad calls the cluster healthy and moves no copies, each sealed segment has as
    /// many complete and equal files as its topic asks for, and no node has a stray file other than
    /// a spare. After `timeout`, fails with one thing that is wrong. Never passes if a topic has
    /// more segments than metad lists. The cluster should not be under load.
    ///
    /// A segment that only the bucket has needs no files. If the bucket is a folder, each good
    /// object is checked like a copy.
    pub async fn audit(&self, admin: &Operator, timeout: Duration) -> Result<CopyAudit> {
        let began = Instant::now();
        let attempt = async || {
            let ClusterHealth { copies, bucket, .. } = admin.health().await?;
            let is_settled = copies.state == HealthState::Healthy && copies.moving == 0;
            ensure!(is_settled, "metad reports {copies:?}");
            self.audit_files(&admin.list_topics().await?, bucket.as_ref())
        };
        loop {
            match attempt().await {
                Err(_) if began.elapsed() < timeout => tokio::time::sleep(POLL_INTERVAL).await,
                result => return result,
            }
        }
    }

    fn audit_files(
        &self,
        topics: &[TopicInfo],
        bucket: Option<&BucketHealth>,
    ) -> Result<CopyAudit> {
        let mut ranges = topics.iter().flat_map(|topic| &topic.ranges);
        ensure!(
            !ranges.any(|range| range.truncated),
            "there are more segments than metad lists"
        );
        let listed = topics.iter().flat_map(TopicInfo::segments);
        let listed = BTreeMap::from_iter(listed.map(|segment| (segment.id, &segment.state)));
        let mut files = BTreeMap::new();
        for node in self.topology()?.of(LabRole::Segd) {
            for file in self.segment_files(&node.name())? {
                match listed.get(&file.segment).filter(|_| file.is_log()) {
                    Some(SegmentStatus::Sealed) => {
                        files.extend([((file.segment, node.id), file.path)])
                    }
                    Some(state) if state.is_unsealed() => {}
                    // Only an operator deletes `ID.kept`, `ID.kept-2` and so on.
                    _ if file
                        .path
                        .extension()
                        .is_some_and(|it| it.as_encoded_bytes().starts_with(b"kept")) => {}
                    _ => anyhow::bail!("{} is left over", file.path.display()),
                }
            }
        }
        let mut audit = CopyAudit::default();
        for topic in topics {
            let chains = topic.ranges.iter();
            let chains = chains.flat_map(|range| range.chain().map(|one| (RangeId(range.id), one)));
            for (range, segment) in chains.filter(|(_, one)| one.state == SegmentStatus::Sealed) {
                let name = format!("segment {} of {}", segment.id, topic.name);
                let holders = &segment.copies.holders;
                let wanted = topic.config.replicas;
                let object = segment.object.filter(|object| !object.is_bad);
                let is_offloaded = object.is_some() && holders.is_empty();
                ensure!(
                    is_offloaded || holders.len() == usize::from(wanted),
                    "{name} has the holders {holders:?}"
                );
                let mut contents = BTreeSet::new();
                for node in holders.iter().map(|holder| holder.node) {
                    let path = files.remove(&(segment.id, node));
                    let path = path.context(format!("segd-{node} has no file of {name}"))?;
                    contents.insert(checksums(&path, segment).context(cannot("verify", &path))?);
                    audit.copies += 1;
                }
                let id = SegmentId(segment.id);
                let object = object.zip(segment.start);
                let object = object.map(|(it, start)| ObjectName::new(id, range, start, &it));
                if let Some(path) = object.and_then(|name| object_file(bucket?, &name)) {
                    contents.insert(checksums(&path, segment).context(cannot("verify", &path))?);
                    audit.objects += 1;
                }
                ensure!(contents.len() <= 1, "the copies of {name} differ");
                audit.offloaded += u64::from(is_offloaded);
                audit.segments += 1;
            }
        }
        audit.spares = files.len() as u64;
        Ok(audit)
    }
}

/// Returns the file of an object, if the bucket is a folder.
fn object_file(bucket: &BucketHealth, name: &ObjectName) -> Option<PathBuf> {
    let url = bucket.nodes.iter().find_map(|node| node.url.as_ref())?;
    let cluster = bucket.backups.last()?.name.cluster;
    Some(Path::new(url.strip_prefix("file://")?).join(name.path(cluster)))
}

/// Returns the checksums of the batches in a file. Fails unless the file ends with a footer and has
/// every offset of `segment` intact.
fn checksums(path: &Path, segment: &SegmentInfo) -> Result<Vec<u32>> {
    let file = fs::read(path)?;
    let mut rest = &file[..];
    let mut next = segment.start;
    let mut checksums = Vec::new();
    let mut is_closed = false;
    while !rest.is_empty() {
        let (envelope, body, length) = match envelope::decode(rest) {
            // A crash can leave a torn entry between the last batch and the footer.
            Err(_) if next == segment.end => {
                (rest, is_closed) = (&rest[1..], false);
                continue;
            }
            decoded => decoded?,
        };
        ensure!(
            envelope.segment.0 == segment.id,
            "it has an entry of {}",
            envelope.segment
        );
        if envelope.kind == EnvelopeKind::Batch && next < segment.end {
            let batch = BatchHeader::parse(&rest[body])?;
            let base = batch.base_offset;
            ensure!(
                Some(base) == next,
                "the batch at offset {base} is out of place"
            );
            next = Some(batch.next_offset());
            checksums.push(batch.crc);
        }
        is_closed = envelope.kind == EnvelopeKind::Footer;
        rest = &rest[length..];
    }
    ensure!(
        next == segment.end,
        "it ends at {next:?}, not at {:?}",
        segment.end
    );
    ensure!(is_closed, "it has no footer");
    Ok(checksums)
}
