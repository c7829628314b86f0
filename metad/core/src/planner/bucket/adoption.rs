//! Decides which lineage of the cluster may write to the bucket, and which topics may use it.
//!
//! A cluster that was bootstrapped again only reads the bucket, so a drill (a trial restore beside
//! the running cluster) disturbs nobody. It writes once an operator adopts the bucket. The old
//! cluster stops writing when it lists the first backup of the new lineage.

use super::Bucket;
use super::backups::recorded_period_ms;
use crate::planner::copies::Copies;
use crate::planner::requests::{invalid, unavailable};
use crate::planner::{Context, Nodes};
use crate::state::bucket::{ReadOnly, backup_reuse_ms};
use crate::{BucketStep, Command};
use seamlog_wire::bucket::{BackupListing, DatedName, Folder};
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::units::{bytes_rough, count};
use seamlog_wire::{TopicId, WireError};

/// An adoption relies only on listings of the bucket that are at most this old.
const FRESH_MS: u64 = 2_000;
/// An upper estimate of what a segment or a range takes in a backup.
const BACKUP_BYTES_PER_SEGMENT: usize = 128;

/// Returns a backup which shows that this cluster must not write to the bucket. It comes from a
/// later bootstrap, or has a newer state of this lineage than metad has now.
pub(super) fn rival(cx: Context<'_>, backups: &BackupListing) -> Option<DatedName> {
    let now = cx.meta.history_point()?;
    let ahead = backups.own.filter(|it| it.version > now.version);
    backups.rival(now.lineage).or(ahead)
}

/// Returns how much longer the old cluster, if it still runs, may take to write the backup after
/// `newest`. A large state adds time, because a leader reuses a large backup for longer.
fn patience_ms(cx: Context<'_>, newest: &DatedName) -> u64 {
    let is_unadopted = matches!(cx.meta.bucket.read_only, Some(ReadOnly::Unadopted { .. }));
    let bytes = (cx.meta.segments.len() + cx.meta.ranges.len()) * BACKUP_BYTES_PER_SEGMENT;
    // Below format level 5, a backup does not record its cluster's `backup_ms`.
    let period_ms = recorded_period_ms(cx).max(cx.timing.bucket.backup_ms);
    let period_ms = period_ms.saturating_mul(2);
    let period_ms = period_ms.saturating_add(backup_reuse_ms(bytes) + FRESH_MS);
    let age_ms = cx.unix_ms().saturating_sub(newest.unix_ms);
    if is_unadopted {
        period_ms.saturating_sub(age_ms)
    } else {
        0
    }
}

/// Says what an operator can do about the backup of a `rival`.
pub(super) fn explain_rival(rival: &DatedName) -> String {
    format!(
        "another history of this cluster, {}, has written to the bucket: if that is the real \
         cluster, stop this one, and restore from a new fetch if the real one is lost; if not, \
         stop it, delete {} from the bucket, and run `seam bucket adopt --force`",
        rival.lineage,
        rival.folder(Folder::Backups)
    )
}

impl Bucket {
    /// Returns the command that lets the cluster write to the bucket. Asks for a retry until a node
    /// has just listed the backups, and without `force` until the old cluster's next is overdue.
    pub fn adopt(
        &mut self,
        cx: Context<'_>,
        copies: &Copies,
        force: bool,
    ) -> Result<Command, WireError> {
        self.require_workers(cx, copies)?;
        let workers = self.workers.values();
        let probes = workers.filter_map(|worker| worker.probed);
        let fresh = Vec::from_iter(probes.filter(|it| cx.now < it.at.after_ms(FRESH_MS)));
        let is_lost = !fresh.iter().any(|it| it.is_ours);
        // One node with a wrong address must not make the cluster forget its backups.
        if fresh.is_empty() || (is_lost && fresh.len() < self.workers.len()) {
            self.probe_all(cx);
            let mut failures = self.workers.values().filter_map(|it| it.failure());
            let why = failures
                .next()
                .map_or("they have not answered yet", |it| it.1);
            return Err(unavailable(format!(
                "the nodes must list the bucket first ({why}); try again"
            )));
        }
        let newest = fresh
            .iter()
            .filter_map(|it| it.backups.other)
            .max_by_key(|it| it.version);
        let is_alive = |known_version| newest.is_some_and(|it| it.version > known_version);
        let why = if let Some(rival) = fresh.iter().find_map(|it| rival(cx, &it.backups)) {
            explain_rival(&rival)
        } else if force {
            return Ok(Command::Bucket(BucketStep::Adopt {
                starts_anew: is_lost,
            }));
        } else if is_lost {
            "the bucket lacks this cluster's backups: correct the nodes' bucket.url, or add \
             --force if the old bucket is gone for good"
                .to_owned()
        } else if matches!(cx.meta.bucket.read_only,
            Some(ReadOnly::Unadopted { known_version }) if is_alive(known_version))
        {
            "the old cluster has written a backup since this one was bootstrapped, so it may still \
             run. A drill needs no adoption. To replace the old cluster, stop it and add --force"
                .to_owned()
        } else if let Some(ms @ 1..) = newest.map(|it| patience_ms(cx, &it)) {
            return Err(unavailable(format!(
                "the old cluster may still run, and would then write a backup within {}; if it is \
                 stopped, add --force",
                count(ms.div_ceil(1_000), "second")
            )));
        } else {
            return Ok(Command::Bucket(BucketStep::Adopt { starts_anew: false }));
        };
        Err(invalid(format!("nothing was changed, because {why}")))
    }

    /// Starts to compare the bucket with the metadata, and to `read` all its objects.
    pub fn verify(
        &mut self,
        cx: Context<'_>,
        copies: &Copies,
        read: bool,
    ) -> Result<(), WireError> {
        self.require_workers(cx, copies)?;
        self.begin_verification(cx, read);
        Ok(())
    }

    /// Returns the command that gives up the objects that belong to no range. Fails while the
    /// cluster only reads the bucket.
    pub fn delete_orphan_objects(
        &mut self,
        cx: Context<'_>,
        copies: &Copies,
    ) -> Result<Command, WireError> {
        self.require_workers(cx, copies)?;
        if cx.meta.bucket.read_only.is_some() {
            return Err(invalid(
                "this cluster only reads the bucket: see `seam bucket status`",
            ));
        }
        self.probe_all(cx);
        Ok(Command::Bucket(BucketStep::DeleteOrphans))
    }

    /// Returns whether the cluster has a bucket, working or not. Asks for a retry while no node has
    /// told this leader.
    pub fn exists(&self, cx: Context<'_>, copies: &Copies) -> Result<bool, WireError> {
        if self.is_used(cx) {
            return Ok(true);
        }
        if copies.has_bucket_report() || cx.meta.nodes.is_empty() {
            return Ok(false);
        }
        Err(unavailable(
            "the leader has not heard from a node yet; try again",
        ))
    }

    fn require_workers(&self, cx: Context<'_>, copies: &Copies) -> Result<(), WireError> {
        if !self.workers.is_empty() {
            Ok(())
        } else if copies.awaits_inventory()
            || cx.meta.nodes.is_empty()
            || copies.awaits_bucket_reports()
        {
            Err(unavailable(
                "the leader has not heard from all nodes yet; try again",
            ))
        } else {
            Err(invalid(
                "no running node has a bucket: set bucket.url for each node, as \
                 docs/operating/bucket.md shows, or start with `seam dev up --bucket`",
            ))
        }
    }

    /// Refuses to switch a topic's bucket on if the cluster has none, and to bring its records back
    /// if they do not fit. `old` has the id and the settings of a topic that exists.
    pub fn check_topic_change(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        old: Option<(TopicId, &TopicConfig)>,
        new: &TopicConfig,
    ) -> Result<(), WireError> {
        if new.uploads() && !cx.meta.needs_bucket() && old.is_none_or(|it| !it.1.uploads()) {
            self.require_workers(cx, copies)?;
        }
        let Some((topic, _)) = old.filter(|it| it.1.offloads() && !new.offloads()) else {
            return Ok(());
        };
        let bytes = cx.meta.holdings.offloaded.get(topic).bytes;
        let needed = bytes.saturating_mul(new.replicas.into());
        // No node holds two copies, and each keeps a tenth of its disk for appends.
        let room_of = |node: crate::NodeReport| {
            let reserve = copies.disk_bytes(node.view.id)? / 10;
            Some(node.free_bytes?.saturating_sub(reserve).min(bytes))
        };
        let room = nodes.describe(cx).into_iter().filter_map(room_of);
        match room.fold(0, u64::saturating_add) {
            room if room >= needed => Ok(()),
            _ if copies.awaits_inventory() => {
                Err(unavailable("the leader is counting copies; try again"))
            }
            room => Err(invalid(format!(
                "the copies of the records in the bucket need {}, and the nodes have room for {}: \
                 add disks, or shorten the topic's retention first",
                bytes_rough(needed),
                bytes_rough(room)
            ))),
        }
    }
}
