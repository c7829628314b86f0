//! The end of a run with a bucket. Nothing on the nodes may wait for the bucket (invariant B4).
//! Once it works, all sealed segments must be uploaded, and all other objects must go (B3).

use super::faults::{BucketFault, Trouble};
use crate::host;
use crate::world::coverage::Situation;
use crate::world::files::sealed_offsets;
use crate::world::kafka::GROUP_LOG;
use crate::world::servers::replace_disk;
use crate::world::settle::wait_for;
use crate::world::{MS, TOPIC, World, world};
use seamlog_wire::bucket::{DatedName, Folder, ObjectName};
use seamlog_wire::meta::SegmentView;
use seamlog_wire::topic::{AckMode, TopicConfig};

const MERGE_PATIENCE_US: u64 = 8_000 * MS;

/// Lets the cluster heal, and then makes the bucket hang until [`end_hang`]. Meanwhile a node loses
/// its disk, if the topic bears that, and the cluster must repair it.
pub async fn repair_during_hang() {
    wait_for(World::unuploaded).await;
    wait_for(World::unhealed).await;
    let victim = world(|world| {
        world.bucket.begin(BucketFault {
            trouble: Trouble::Hang,
            node: None,
            call: None,
            percent: 100,
            for_us: u64::MAX,
        });
        let config = world.meta.topic_named(TOPIC).expect("it exists").config;
        let survives = config.ack_quorum >= 2 && config.replicas >= 2 * config.ack_quorum - 1;
        let node = world.bucket.rng.below(world.plan.sizes.segds.into()) as u8;
        (survives && config.ack == AckMode::Durable).then_some(node)
    });
    if let Some(node) = victim {
        replace_disk(node, 5 * MS);
        host::sleep_us(10 * MS).await;
        wait_for(|world| during_hang(world.unrepaired())).await;
        world(|world| world.reached(Situation::RepairedDuringHang, true));
    }
}

/// Waits until the producers have the acks of their probes, and then lets the bucket work again.
pub async fn end_hang() {
    wait_for(|world| {
        let waits = (world.busy_producers > 0).then_some("the producers wait for outcomes");
        during_hang(waits.unwrap_or_default().to_owned())
    })
    .await;
    world(|world| {
        world.reached(Situation::AckedDuringHang, true);
        world.bucket.heal();
    });
}

/// Lets the segments age for a while, if none have merged so far.
pub async fn await_merge() {
    let until_us = host::now_us() + MERGE_PATIENCE_US;
    let may_come = |world: &mut World| {
        let config = world.meta.topic_named(TOPIC).expect("it exists").config;
        config.offloads() && world.stats.reached.count(Situation::Merged) == 0
    };
    while host::now_us() < until_us && world(may_come) {
        host::sleep_us(100 * MS).await;
    }
}

fn during_hang(missing: String) -> String {
    if missing.is_empty() {
        return missing;
    }
    format!("the bucket hangs (invariant B4), and {missing}")
}

impl World {
    /// Describes a sealed segment that is not where its topic's settings put it; empty if none is.
    pub(in crate::world) fn unuploaded(&self) -> String {
        if self.bucket.is_switching {
            return "the operator cannot switch the topic's bucket".to_owned();
        }
        let uploads = |name| self.meta.topic_named(name).map(|it| it.config.uploads());
        if uploads(GROUP_LOG).is_some_and(|it| Some(it) != uploads(TOPIC)) {
            return "the group's log does not follow the topic's bucket".to_owned();
        }
        for topic in self.meta.topics() {
            for range in topic.ranges {
                let views = self.meta.chain(range).filter_map(|id| self.sealed_view(id));
                let sealed = Vec::from_iter(views);
                // A new primary may need the producer table of the last segment with records.
                let compacted = self.meta.clean_offset(range);
                let kept = sealed.iter().rposition(|view| {
                    sealed_offsets(view).is_some_and(|it| !it.is_empty() && it.start >= compacted)
                });
                for (index, view) in sealed.iter().enumerate() {
                    let may_leave = Some(index) < kept;
                    if let Some(flaw) = self.find_misplacement(view, &topic.config, may_leave) {
                        return format!("{} {flaw}", view.spec.id);
                    }
                }
            }
        }
        String::new()
    }

    fn find_misplacement(
        &self,
        view: &SegmentView,
        config: &TopicConfig,
        may_leave: bool,
    ) -> Option<&'static str> {
        let (Some(object), Some(path)) = (&view.object, self.object_path(view)) else {
            return config.uploads().then_some("has no object");
        };
        if !config.uploads() {
            Some("keeps its object, although its topic has no bucket")
        } else if object.is_bad || !self.bucket.objects.contains_key(&path) {
            Some("has a bad object")
        } else if view.holders.is_empty() {
            // Only a get reveals harm, and a node may serve all readers from its cache.
            let is_ignored = !self.has_sound_object(view) && !self.has_unseen_harm(view);
            is_ignored.then_some("is only in a corrupt object")
        } else {
            (config.offloads() && may_leave).then_some("is not offloaded")
        }
    }

    /// Describes something that the bucket should no longer have; empty if it has no such thing.
    pub(in crate::world) fn unswept(&self) -> String {
        if self.bucket.late_calls > 0 {
            return "the bucket has unfinished calls".to_owned();
        }
        let oldest = self.meta.kept_backups().first().map(|it| it.name.version);
        let is_needed = |path: &str| {
            if let Some(name) = ObjectName::parse(path, self.history().cluster) {
                let view = self.meta.segment(name.segment);
                // The old cluster may have uploaded a segment after it made the restored backup.
                // The garbage collection keeps that object until the segment's version is higher
                // (ADR 104).
                let is_later = |it: &SegmentView| name.version >= it.holders_version;
                let is_of_old_cluster = view.as_ref().is_some_and(is_later)
                    && name.segment.0 < self.history().lineage.first_id();
                let is_named = view.as_ref().and_then(ObjectName::of) == Some(name);
                let is_of_head =
                    self.bucket.restored_heads.get(&name.segment) > Some(&name.version);
                return is_named
                    || is_of_old_cluster
                    || is_of_head
                    || self.meta.is_orphan(name.segment);
            }
            DatedName::parse(path, Folder::Backups).is_some_and(|it| Some(it.version) >= oldest)
        };
        let leftover = self.bucket.objects.keys().find(|path| !is_needed(path));
        let leftover = leftover.map(|path| format!("the bucket still has {path}"));
        let unsaved = || {
            let mut names = self.meta.segments().filter_map(|it| ObjectName::of(&it));
            let name = names.find(|name| !self.is_in_newest_backup(name))?;
            Some(format!("the newest backup lacks {name:?}"))
        };
        leftover.or_else(unsaved).unwrap_or_default()
    }
}
