//! Destroys every disk, and restores the cluster from the bucket alone (ADR 104).
//!
//! Each restored range must be a prefix of the old one, and then one gap (invariant B5). The usual
//! clients end with the old cluster, and of the oracle only the checks of the bucket go on.

use super::SimStore;
use crate::host;
use crate::world::clients::{connect, retry};
use crate::world::coverage::Situation;
use crate::world::fault::Fault;
use crate::world::files::sealed_offsets;
use crate::world::kafka::{GROUP, visitor::Visitor};
use crate::world::oracle::{RecordId, is_merged};
use crate::world::process::Proc;
use crate::world::settle::{Stage, wait_for};
use crate::world::trace::trace;
use crate::world::{MS, TOPIC, World, inject, log, maintenance, plan, servers, world};
use metad_core::Meta;
use seamlog::{Client, ConsumeError, ReadFrom};
use seamlog_service::metrics::Registry;
use seamlog_wire::bucket::{DatedName, FetchedBackup, Folder, ObjectName};
use seamlog_wire::codec::LEVEL_OF_0_4;
use seamlog_wire::meta::{SegmentState, SegmentView};
use seamlog_wire::{Offset, RangeId, backup};
use segd::bucket::{BucketMetrics, Remote, fetch_backup};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

const OPERATOR: Proc = Proc::Client(0);
/// The servers stay down until the restore starts them.
const DOWN_US: u64 = 3_600_000 * MS;
/// metad dates a seal when it commits it, so the restore point may be late by the time of a roll.
const ROLL_US: u64 = 400 * MS;

/// The operator waits this long for an adoption without force. That takes two minutes if the backup
/// does not say when the next one was due.
const ADOPTION_US: u64 = 8_000 * MS;

/// What the backup promises for one range.
struct Prefix {
    /// The offset after the backup's last object.
    end: Offset,
    /// The records that the nodes have had in the segments with these objects.
    records: Vec<(Offset, RecordId)>,
}

pub async fn run() {
    inject::heal();
    if !world(|world| world.unsaved().is_empty()) {
        wait_for(World::unsaved).await;
    }
    destroy().await;
    let remote = Remote {
        objects: Arc::new(SimStore { node: None }),
        timeout: Duration::from_secs(1),
        metrics: Arc::new(BucketMetrics::new(&Registry::new("segd"))),
    };
    let fetched = fetch_backup(&remote, None, u64::MAX, |_, _| ()).await;
    let fetched = fetched.expect("B5: the bucket has a sound backup");
    let bootstrap = metad::restore_from_bucket(&fetched, plan().seed);
    let (_, meta, restored) = bootstrap.expect("B5: a backup can be restored");
    let prefixes = world(|world| {
        trace!(world, "a restore from {:?}: {restored:?}", fetched.name);
        let prefixes = world.promised_by(&fetched, restored.point.unix_ms);
        (world.meta, world.bucket.is_unadopted) = (meta.clone(), true);
        world.note_backup(fetched.name);
        world.note_restored_heads();
        prefixes
    });
    log().replace_state(meta);
    plan().sizes.servers().into_iter().for_each(servers::start);

    let (done, mut is_done) = oneshot::channel();
    host::start(OPERATOR, async move {
        use_restored_cluster(prefixes, fetched.newest).await;
        done.send(()).expect("the run waits");
    });
    let deadline = host::now_us() + plan().settle_us;
    while is_done.try_recv().is_err() {
        assert!(
            host::now_us() < deadline,
            "liveness: the restore never ends"
        );
        host::sleep_us(50 * MS).await;
    }
    wait_for(World::unuploaded).await;
    wait_for(World::unswept).await;
    world(|world| world.stats.simulated_us = host::now_us());
}

impl World {
    fn note_restored_heads(&mut self) {
        if self.meta.format_level().number < LEVEL_OF_0_4 {
            return;
        }
        let cluster = self.history().cluster;
        let is_head = |it: &SegmentView| matches!(it.state, SegmentState::Open { .. });
        let heads = self.meta.segments().filter(is_head);
        let heads = BTreeMap::from_iter(heads.map(|it| (it.spec.id, it.holders_version)));
        let paths = self.bucket.objects.keys();
        let names = paths.filter_map(|it| ObjectName::parse(it, cluster));
        let late = names.filter(|it| heads.contains_key(&it.segment) && !self.meta.is_garbage(it));
        self.bucket.only_copies = late.collect();
        self.bucket.restored_heads = heads;
    }
}

async fn destroy() {
    let sizes = plan().sizes;
    world(|world| (world.stage, world.bucket.is_switching) = (Stage::Drill, false));
    for who in sizes.servers() {
        servers::crash(who, DOWN_US);
        host::wipe_disk(who);
    }
    for who in (0..sizes.clients()).map(Proc::Client) {
        host::crash(who);
        // No pending restart must bring the client back.
        world(|world| world.proc(who).up = true);
    }
    world(|world| world.nodes.fill_with(Default::default));
    host::sleep_us(100 * MS).await;
}

async fn use_restored_cluster(prefixes: Vec<Prefix>, newest: DatedName) {
    let client = connect(OPERATOR);
    let plan = plan();
    for (range, prefix) in (0..).zip(prefixes) {
        let builder = client.producer(TOPIC).range(range);
        let producer = retry(|| builder.clone().build()).await;
        let id = RecordId {
            producer: u8::MAX,
            record: range,
        };
        let ack = producer.submit(plan.record(id)).await;
        let at = ack.expect("B5: a restored range takes records").offset;
        let used = world(|world| world.used_below(range));
        assert!(at >= used, "B5: the old cluster may have used {at}");
        read_range(&client, range, prefix, (at, id)).await;
    }
    if plan.kafka.is_some() {
        let mut visitor = Visitor::new(OPERATOR, GROUP);
        let found = visitor.committed().await;
        world(|world| {
            let (oracle, offset) = (&world.oracle, Offset(found as u64));
            let is_old = oracle.commits.was_sent(0, offset) || oracle.members.was_sent(0, offset);
            assert!(is_old || found == -1, "B5: nobody has committed {found}");
            world.reached(Situation::GroupRestored, is_old);
        });
        visitor.commit(found + 1, false).await;
        let kept = visitor.committed().await;
        assert_eq!(kept, found + 1, "B5: a restored group loses a commit");
    }
    world(|world| world.bucket.is_unadopted = false);
    let admin = client.operator();
    let force_at_us = host::now_us() + ADOPTION_US;
    let forces = || world(|world| world.has_late_backup(newest)) || host::now_us() > force_at_us;
    retry(|| admin.adopt_bucket(forces())).await;
    maintenance::roll(client.clone()).await;
}

/// Reads a restored range up to its `new` record. Retention goes on meanwhile.
async fn read_range(client: &Client, index: u32, prefix: Prefix, new: (Offset, RecordId)) {
    let builder = || client.consumer(TOPIC).range(index).from(ReadFrom::Earliest);
    let mut consumer = retry(|| builder().follow(true).build()).await;
    let log_start = || world(|world| world.meta.range(world.ranges()[index as usize]));
    let log_start = || log_start().expect("no range is deleted").start;
    let (mut read, mut gaps) = (Vec::new(), Vec::new());
    while read.last().is_none_or(|(at, _)| *at < new.0) && log_start() <= new.0 {
        let Ok(item) = tokio::time::timeout(Duration::from_secs(1), consumer.next()).await else {
            continue;
        };
        match item.expect("R6: a tail has no end") {
            Ok(record) => {
                let header = record.headers.first().map(|it| &it.1);
                read.push((record.offset, RecordId::of(record.value.as_ref(), header)));
            }
            Err(ConsumeError::Lost { from, next, .. }) => gaps.push(from..next),
            Err(ConsumeError::Trimmed { .. } | ConsumeError::NoCopy { .. }) => {}
            Err(error) => panic!("B5: a reader of a restored range fails: {error}"),
        }
    }
    let start = log_start();
    let mut due = prefix.records;
    due.push(new);
    let strays = Vec::from_iter(read.iter().filter(|it| !due.contains(it)));
    assert!(strays.is_empty(), "B5: the old range had no {strays:?}");
    due.retain(|(at, _)| *at >= start);
    read.retain(|(at, _)| *at >= start);
    assert_eq!(read, due, "B5: range {index} is no prefix of the old one");
    gaps.retain(|gap| gap.end > prefix.end);
    assert!(
        start > prefix.end || gaps == [prefix.end..new.0],
        "B5: range {index} was cut at {}, and has the gaps {gaps:?}",
        prefix.end
    );
    world(|world| world.reached(Situation::RecordsRestored, read.len() > 1));
}

impl World {
    /// Describes what the bucket lacks for a restore of the topic.
    fn unsaved(&self) -> String {
        let newest = self.meta.kept_backups().last();
        let saved = newest.and_then(|it| self.stored_backup(&it.name));
        let lacks = saved.is_none_or(|meta| meta.topic_named(TOPIC).is_none());
        let missing = lacks.then_some("no backup has the topic");
        missing.unwrap_or_default().to_owned()
    }

    /// Returns the offset after all that the old cluster has acknowledged or shown in a range.
    fn used_below(&self, range: u32) -> Offset {
        let acked = self.oracle.records.acks(range).map(|it| it.offset.plus(1));
        acked.fold(self.oracle.readers.log(range).end(), Offset::max)
    }

    /// Returns whether a put of the old cluster has ended after the fetch, which saw `newest`.
    fn has_late_backup(&self, newest: DatedName) -> bool {
        let paths = self.bucket.objects.keys();
        let mut names = paths.filter_map(|it| DatedName::parse(it, Folder::Backups));
        names.any(|it| it.lineage == newest.lineage && it.version > newest.version)
    }

    /// Returns the prefix of each range, and checks it against what the old clients have seen.
    fn promised_by(&mut self, fetched: &FetchedBackup, point_ms: u64) -> Vec<Prefix> {
        let kept = self.meta.kept_backups().last().map(|it| it.name.version);
        assert!(
            Some(fetched.name.version) >= kept,
            "B5: the fetch skips the newest kept backup"
        );
        let snapshot = backup::snapshot_of(&fetched.backup).expect("it was restored");
        let old = Meta::restore(snapshot).expect("it was restored");
        let topic = old.topic_named(TOPIC).expect("an older backup had it");
        let mut faults = self.plan.faults.iter();
        let rolls_on_time = faults.all(|(_, it)| matches!(it, Fault::Bucket(_)))
            && self.plan.drift.is_empty()
            && self.plan.net.ordered
            && self.plan.net.break_ppm + self.plan.net.slow_ppm + self.plan.disk.slow_ppm == 0;
        let point_us = host::us_at(point_ms).saturating_sub(ROLL_US);
        let point_us = (rolls_on_time && topic.config.uploads()).then_some(point_us);
        let ranges = (0..).zip(topic.ranges);
        let prefixes = ranges.map(|(index, range)| self.prefix_of(&old, index, range, point_us));
        prefixes.collect()
    }

    /// The prefix must have each record that was acknowledged before `point_us`.
    fn prefix_of(&mut self, old: &Meta, index: u32, id: RangeId, point_us: Option<u64>) -> Prefix {
        let views = old.chain(id).filter_map(|id| old.segment(id));
        let uploaded = Vec::from_iter(views.take_while(|view| view.object.is_some()));
        let first = old.chain(id).next().and_then(|id| old.segment(id));
        let start = first.and_then(|it| it.state.start()).unwrap_or_default();
        let end = uploaded.last().and_then(sealed_offsets);
        let end = end.map_or(start, |it| it.end);
        let ids = Vec::from_iter(uploaded.iter().map(|view| view.spec.id));
        let records = self.records_in(old, &ids);
        let has_merged = ids.iter().any(|id| is_merged(old, *id));
        self.reached(Situation::MergedRestored, has_merged);
        for (offset, id) in &records {
            self.oracle.readers.shown(index, *offset, *id);
        }
        let mut is_tested = false;
        for ack in self.oracle.records.acks(index) {
            let is_promised = Some(ack.at_us) < point_us;
            let is_kept = ack.offset < end && self.oracle.readers.keeps(index, ack.offset);
            assert!(
                !is_promised || ack.offset < end,
                "B5: the restore point is after {point_us:?} us, and {ack:?} is lost"
            );
            assert!(
                !is_kept || records.contains(&(ack.offset, ack.id)),
                "B5: the objects reach {end}, and lack {ack:?}"
            );
            is_tested |= is_promised;
        }
        self.reached(Situation::RestorePointKept, is_tested);
        Prefix { end, records }
    }
}
