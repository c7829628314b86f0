//! Follows the group's progress. After the faults each member must be in the group, and the group
//! must commit the end of each partition. The operator then reads the group's log for the oracle.

use super::GROUP_LOG;
use crate::host;
use crate::world::clients::{retry, wait_until};
use crate::world::coverage::Situation;
use crate::world::members::SentRequest;
use crate::world::oracle::CommitId;
use crate::world::process::Proc;
use crate::world::settle::Stage;
use crate::world::{World, world};
use seamlog::{Client, ConsumeError, ReadFrom};
use seamlog_group::entry::GroupEntry;
use seamlog_wire::{Offset, RangeId, SegmentId};
use std::collections::BTreeMap;

#[derive(Default)]
pub struct GroupProgress {
    /// The range of the group's log, once a router has created it.
    pub log: Option<RangeId>,
    /// The number of members that have made their last request.
    pub(in crate::world) finished: u8,
    /// The stage of each member's last good heartbeat.
    heartbeats: BTreeMap<Proc, Stage>,
    /// The router that confirmed the last commit.
    coordinator: Option<Proc>,
    /// The request under way of each member of the SDK, by the member's id.
    pub(in crate::world) requests: BTreeMap<String, SentRequest>,
    is_audited: bool,
    /// The segment to which a router has last sent an append in the drill.
    pub(super) last_append: Option<SegmentId>,
}

impl World {
    pub(in crate::world) fn note_heartbeat(&mut self, member: Proc) {
        self.group.heartbeats.insert(member, self.stage);
    }

    pub(super) fn note_commit(&mut self, router: Proc, id: CommitId) {
        self.oracle.commits.confirmed(host::now_us(), id);
        let before = self.group.coordinator.replace(router);
        self.reached(
            Situation::KafkaTakeover,
            before.is_some_and(|it| it != router),
        );
    }

    /// Describes what the members have yet to do in this stage.
    pub(in crate::world) fn unsettled_members(&self) -> Option<String> {
        self.plan.kafka?;
        let group = &self.group;
        let members = self.plan.sizes.kafka_members;
        if self.stage == Stage::FinalRead {
            let waiting = members - group.finished;
            let missing = format!("the group's log is unread, and {waiting} members wait");
            return (!group.is_audited).then_some(missing);
        }
        let present = group.heartbeats.values().filter(|it| **it == self.stage);
        let absent = usize::from(members) - present.count();
        (absent > 0).then(|| format!("{absent} members are not in their group"))
    }

    /// Describes the group's lag in a partition that ends at `end`, while the members run.
    pub(in crate::world) fn group_lag(&self, partition: u32, end: Offset) -> Option<String> {
        self.plan.kafka?;
        let at = self.oracle.commits.last_confirmed(partition);
        let at = at.or(self.oracle.members.committed(partition));
        (at < Some(end) && self.stage != Stage::FinalRead)
            .then(|| format!("the group is at {at:?} of {end} in partition {partition}"))
    }
}

/// Waits until all members have finished, and then checks the group's log.
pub async fn audit(client: Client) {
    wait_until(|world| world.group.finished == world.plan.sizes.kafka_members).await;
    let builder = || client.consumer(GROUP_LOG).range(0).from(ReadFrom::Earliest);
    let mut consumer = retry(|| builder().follow(false).build()).await;
    let mut entries = Vec::new();
    while let Some(item) = consumer.next().await {
        match item {
            Ok(record) => {
                let entry = GroupEntry::decode(&record.value.unwrap_or_default());
                entries.push((record.offset, entry.expect("only routers write this log")));
            }
            Err(ConsumeError::Lost { .. } | ConsumeError::NoCopy { .. }) => {}
            Err(error) => panic!("R6: the reader of the group's log failed: {error}"),
        }
    }
    world(|world| {
        let fenced = world.oracle.commits.check_log(&entries);
        world.reached(Situation::KafkaCommitFenced, fenced > 0);
        if world.plan.members.is_some() {
            world.audit_members(&entries);
        }
        let log = world.group.log.expect("the operator has read it");
        for by_recovery in Vec::from_iter(world.meta.history(log, 0).map(|it| it.by_recovery)) {
            world.reached(Situation::GroupLogRecovered, by_recovery);
            world.reached(Situation::GroupLogRolled, !by_recovery);
        }
        world.group.is_audited = true;
    });
}
