//! Turns operators' requests into commands. Also answers a node that asks to discard its corrupt
//! journal.

use super::bucket::{group_roll_age_ms, settings_of_group};
use super::copies::reservation_request;
use super::outbox::Waiter;
use super::requests::{find_heads, find_range, find_topic, invalid, unavailable};
use super::rolls::roll_request;
use super::{Answer, Context, Planner, ReplyId};
use crate::{Command, Departure, Meta, Refusal};
use seamlog_wire::admin::AdminChange;
use seamlog_wire::codec::{LEVEL_OF_0_4, OLDEST_LEVEL};
use seamlog_wire::error::WireError;
use seamlog_wire::health::{CheckAnswer, CheckFor};
use seamlog_wire::meta::{NodeState, RollReason, TopicView};
use seamlog_wire::topic::{
    AlterTopic, BucketMode, NewTopic, TopicConfig, is_group_log, is_internal, kafka, validate_name,
    validate_user_name,
};
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{ErrorCode, NodeId, Offset, RangeId, TopicId};
use std::collections::BTreeMap;

const OWN_BUCKET: &str =
    "metad sets the bucket of internal topics: groups use it while any topic does";

impl Planner {
    /// Proposes the commands for `request`, or answers immediately if it is invalid or needs none.
    pub(super) fn on_admin(
        &mut self,
        cx: Context<'_>,
        request: AdminChange,
        tenant: Option<String>,
        reply: ReplyId,
    ) {
        if let Err(error) = self.try_admin(cx, request, tenant, reply) {
            self.out.reply(reply, Answer::Failed(error));
        }
    }

    /// Answers whether `node` may give up its journal. A yes first commits a reservation, which
    /// makes later checks count the node as wiped. So two nodes cannot each rely on the other's
    /// copies.
    pub(super) fn on_give_up_journal(&mut self, cx: Context<'_>, node: NodeId, reply: ReplyId) {
        let Some(incarnation) = cx.meta.incarnation(node) else {
            let error = invalid(Refusal::UnknownNode(node));
            return self.out.reply(reply, Answer::Failed(error));
        };
        self.count_copies(cx);
        let check = self
            .copies
            .check_journal(cx, &self.nodes, &self.rolls, node);
        if check.answer == CheckAnswer::Yes {
            let command = reservation_request(cx, node, incarnation, CheckFor::QuickWipe);
            self.out.propose_for(cx, command, Waiter::Request(reply));
        } else {
            self.out.reply(reply, Answer::Checked(check));
        }
    }

    fn try_admin(
        &mut self,
        cx: Context<'_>,
        request: AdminChange,
        tenant: Option<String>,
        reply: ReplyId,
    ) -> Result<(), WireError> {
        let command = match request {
            AdminChange::CreateTopic {
                name,
                config,
                options,
            } => {
                validate_name(&name).map_err(invalid)?;
                let options = options.map(|it| *it).filter(|_| !is_internal(&name));
                let config = self.with_defaults(cx, &NewTopic { config, options })?;
                check_config(cx.meta, &TopicConfig::default(), &config)?;
                let mut config = kafka::reconcile(config).map_err(invalid)?;
                if cx.meta.topic_named(&name).is_some() {
                    return Err(WireError::from(&Refusal::TopicExists { name }));
                }
                self.check_ranges_quota(cx.meta, tenant.as_deref(), config.ranges)?;
                if let Some(tenant) = tenant.as_deref().filter(|_| !is_internal(&name)) {
                    self.storage.check_room_for_topic(cx.meta, tenant)?;
                }
                self.nodes.check_room_for_topic(cx, &config)?;
                if is_internal(&name) && config.uploads() {
                    return Err(invalid(OWN_BUCKET));
                }
                self.bucket
                    .check_topic_change(cx, &self.nodes, &self.copies, None, &config)?;
                if is_group_log(&name) {
                    config = settings_of_group(&config, group_roll_age_ms(cx.meta));
                }
                Command::CreateTopic {
                    id: self.unused_topic_id(cx.meta),
                    placements: self
                        .nodes
                        .place_topic(cx, &self.out, &config)
                        .map_err(unavailable)?,
                    name,
                    config,
                    owner: tenant,
                }
            }
            AdminChange::AlterTopic { name, patch } => {
                let topic = find_topic(cx.meta, &name)?;
                let config = altered_config(cx.meta, &topic, patch)?;
                self.alter_topic(cx, topic, config)?
            }
            AdminChange::AlterKafkaSettings { name, edits } => {
                validate_user_name(&name).map_err(invalid)?;
                let topic = find_topic(cx.meta, &name)?;
                let config = edits.applied_to(&topic.config, cx.meta.topic_defaults());
                let config = config.map_err(invalid)?;
                check_config(cx.meta, &topic.config, &config)?;
                self.alter_topic(cx, topic, config)?
            }
            AdminChange::AlterTopicDefaults(change) => {
                require_level(cx.meta, "a default for new topics", LEVEL_OF_0_4)?;
                change.validate().map_err(invalid)?;
                Command::AlterTopicDefaults(change)
            }
            AdminChange::AddRanges { name, total } => self.add_ranges(cx, &name, total)?,
            AdminChange::DeleteRecords { name, id, starts } => {
                delete_records(cx.meta, &name, id, &starts)?
            }
            AdminChange::CompactTopic { name } => compaction_request(cx.meta, &name)?,
            AdminChange::DeleteTopic { name, id } => {
                let topic = find_topic(cx.meta, &name)?.id;
                if id.is_some_and(|id| id != topic) && !traps::active(Trap::DeletionByName) {
                    let why = format!("that topic is deleted, and a newer one is named {name:?}");
                    return Err(WireError::refused(ErrorCode::UnknownTopic, why));
                }
                Command::DeleteTopic { topic }
            }
            AdminChange::DrainNode { node, drain: false } if cx.meta.keeps_out(node) => {
                let departure = Departure::Admit;
                Command::Depart { node, departure }
            }
            AdminChange::DrainNode { node: id, drain } => {
                let unknown = || invalid(Refusal::UnknownNode(id));
                let incarnation = cx.meta.incarnation(id).ok_or_else(unknown)?;
                let state = if drain {
                    NodeState::Draining
                } else {
                    NodeState::Live
                };
                Command::SetNodeState {
                    id,
                    incarnation,
                    state,
                }
            }
            AdminChange::RemoveNode { node } => {
                let unknown = || invalid(Refusal::UnknownNode(node));
                cx.meta.node(node).ok_or_else(unknown)?;
                let departure = Departure::Leave;
                Command::Depart { node, departure }
            }
            AdminChange::CheckNode {
                node,
                purpose,
                reserve,
            } => {
                let unknown = || invalid(Refusal::UnknownNode(node));
                let incarnation = cx.meta.incarnation(node).ok_or_else(unknown)?;
                self.count_copies(cx);
                let check =
                    self.copies
                        .check_and_verify(cx, &self.nodes, &self.rolls, node, purpose);
                if !reserve || check.answer != CheckAnswer::Yes {
                    self.out.reply(reply, Answer::Checked(check));
                    return Ok(());
                }
                reservation_request(cx, node, incarnation, purpose)
            }
            AdminChange::EndReservation { node } => {
                let Some(departure) = cx.meta.reservation(node).map(Departure::EndReservation)
                else {
                    self.out.reply(reply, Answer::Recorded);
                    return Ok(());
                };
                Command::Depart { node, departure }
            }
            AdminChange::AcceptLoss {
                name,
                range_index,
                segment,
            } => {
                let head = find_heads(cx.meta, &name, Some(range_index))?[0];
                if head != segment {
                    return Err(invalid(format!(
                        "the head of this range is {head}, not {segment}: nothing was given up"
                    )));
                }
                return self
                    .recoveries
                    .accept_loss(cx, &self.nodes, &mut self.out, head, reply);
            }
            AdminChange::AcceptSealedLoss {
                name,
                range_index,
                consent,
            } => self
                .copies
                .accept_sealed_loss(cx, &self.nodes, &name, range_index, &consent)?,
            AdminChange::AcknowledgeLosses => Command::AcknowledgeLosses,
            AdminChange::AdoptBucket { force } => self.bucket.adopt(cx, &self.copies, force)?,
            AdminChange::VerifyBucket { read } => {
                require_level(cx.meta, "a verification of the bucket", LEVEL_OF_0_4)?;
                self.bucket.verify(cx, &self.copies, read)?;
                self.out.reply(reply, Answer::Recorded);
                return Ok(());
            }
            AdminChange::DeleteOrphanObjects => {
                require_level(cx.meta, "the deletion of orphan objects", LEVEL_OF_0_4)?;
                self.bucket.delete_orphan_objects(cx, &self.copies)?
            }
            AdminChange::RegisterRouter(router) => {
                // A registration beyond the bounds must not reach the log.
                cx.meta.check_router(&router).map_err(invalid)?;
                Command::RegisterRouter(router)
            }
            AdminChange::RemoveRouter(name) if cx.meta.has_router(&name) => {
                Command::RemoveRouter { name }
            }
            AdminChange::RemoveRouter(_) => {
                self.out.reply(reply, Answer::Recorded);
                return Ok(());
            }
            AdminChange::RollTopic { name, range_index } => {
                let heads = find_heads(cx.meta, &name, range_index)?;
                self.out.expect_rolls(reply, heads.len());
                for head in heads {
                    let command = roll_request(cx.meta, head, RollReason::Operator);
                    self.out.propose_for(cx, command, Waiter::Roll(reply, head));
                }
                return Ok(());
            }
        };
        self.out.propose_for(cx, command, Waiter::Request(reply));
        Ok(())
    }

    /// Returns the settings of a new topic. The default of `bucket` applies only if there is one.
    fn with_defaults(&self, cx: Context<'_>, new: &NewTopic) -> Result<TopicConfig, WireError> {
        let mut defaults = cx.meta.topic_defaults();
        let is_open = new.options.is_some_and(|it| it.bucket.is_none());
        if is_open
            && defaults.bucket == Some(BucketMode::On)
            && !self.bucket.exists(cx, &self.copies)?
        {
            defaults.bucket = None;
        }
        Ok(new.resolve(defaults))
    }

    /// Returns the command that gives `topic` the settings `config`, if its bucket allows them.
    fn alter_topic(
        &self,
        cx: Context<'_>,
        topic: TopicView,
        config: TopicConfig,
    ) -> Result<Command, WireError> {
        let bucket = |it: &TopicConfig| (it.bucket, it.local_age_ms);
        if is_internal(&topic.name) && bucket(&config) != bucket(&topic.config) {
            return Err(invalid(OWN_BUCKET));
        }
        let old = Some((topic.id, &topic.config));
        self.bucket
            .check_topic_change(cx, &self.nodes, &self.copies, old, &config)?;
        Ok(Command::AlterTopic {
            topic: topic.id,
            expected: topic.config,
            config,
        })
    }

    /// Returns the command that gives the topic `total` ranges.
    fn add_ranges(&self, cx: Context<'_>, name: &str, total: u32) -> Result<Command, WireError> {
        validate_user_name(name).map_err(invalid)?;
        let topic = find_topic(cx.meta, name)?;
        let expected = topic.config.ranges;
        let with_ranges = |ranges| TopicConfig {
            ranges,
            ..topic.config.clone()
        };
        check_config(cx.meta, &topic.config, &with_ranges(total))?;
        let Some(added) = total.checked_sub(expected).map(with_ranges) else {
            let why = format!("topic {name:?} has {expected} ranges, and cannot lose any");
            return Err(invalid(why));
        };
        self.check_ranges_quota(cx.meta, cx.meta.owner_of(topic.id), added.ranges)?;
        self.nodes.check_room_for_topic(cx, &added)?;
        let placements = self.nodes.place_topic(cx, &self.out, &added);
        Ok(Command::AddRanges {
            topic: topic.id,
            expected,
            placements: placements.map_err(unavailable)?,
        })
    }

    /// Fails if `added` more ranges take `owner` above its quota. Proposed ranges count too.
    fn check_ranges_quota(
        &self,
        meta: &Meta,
        owner: Option<&str>,
        added: u32,
    ) -> Result<(), WireError> {
        let limit = owner.and_then(|owner| meta.policy().limits_of(owner).ranges);
        let (Some(user), Some(limit), 1..) = (owner, limit, added) else {
            return Ok(());
        };
        let mut owned = meta.ranges_owned_by(user);
        for command in self.out.proposed_commands() {
            if let Command::CreateTopic {
                owner, placements, ..
            } = command
                && owner.as_deref() == Some(user)
            {
                owned += placements.len();
            } else if let Command::AddRanges {
                topic, placements, ..
            } = command
                && meta.owner_of(*topic) == Some(user)
            {
                owned += placements.len();
            }
        }
        let total = owned as u64 + u64::from(added);
        if total <= limit {
            return Ok(());
        }
        Err(invalid(format!(
            "the topics and groups of {user} would have {total} ranges, and its quota is {limit}: \
             delete some, or ask an admin to run `seam quota set '{user}' --ranges {total}`"
        )))
    }

    /// Returns an id above those of all topics, including topics that are only proposed.
    fn unused_topic_id(&self, meta: &Meta) -> TopicId {
        let mut next = meta.next_topic;
        for command in self.out.proposed_commands() {
            if let Command::CreateTopic { id, .. } = command {
                next = next.max(id.0 + 1);
            }
        }
        TopicId(next)
    }
}

/// Checks the bounds of the settings, and that the cluster's format level allows them.
fn check_config(meta: &Meta, old: &TopicConfig, config: &TopicConfig) -> Result<(), WireError> {
    config.validate_change(old).map_err(invalid)?;
    let level = meta.format_level().number.max(OLDEST_LEVEL);
    match config.setting_above(level) {
        Some(setting) => require_level(meta, setting.flag, setting.level),
        None => Ok(()),
    }
}

fn require_level(meta: &Meta, what: &str, level: u32) -> Result<(), WireError> {
    if meta.format_level().number >= level {
        return Ok(());
    }
    Err(invalid(format!(
        "{what} needs format level {level}: run `seam cluster finish-upgrade` first"
    )))
}

/// Returns the command that raises the log starts of the ranges with these indices.
fn delete_records(
    meta: &Meta,
    name: &str,
    id: TopicId,
    starts: &[(u32, Offset)],
) -> Result<Command, WireError> {
    if !is_group_log(name) {
        validate_user_name(name).map_err(invalid)?;
    }
    let topic = find_topic(meta, name)?;
    if topic.id != id {
        return Err(WireError::from(&Refusal::TopicDeleted(id)));
    }
    // A range that the request repeats must not make the log entry larger.
    let mut highest = BTreeMap::<RangeId, Offset>::new();
    for &(index, start) in starts {
        let floor = highest.entry(find_range(&topic, index)?).or_default();
        *floor = start.max(*floor);
    }
    Ok(Command::DeleteRecords(highest.into_iter().collect()))
}

/// Returns the command that requests a compaction of the topic up to its current end.
fn compaction_request(meta: &Meta, name: &str) -> Result<Command, WireError> {
    validate_user_name(name).map_err(invalid)?;
    let config = find_topic(meta, name)?.config;
    if !config.cleanup.needs_keys() {
        return Err(invalid(format!(
            "topic {name:?} is not compacted: `seam topic alter {name} --cleanup compact` removes \
             the older records of each key, and a lower --max-compaction-lag only erases deleted \
             records sooner"
        )));
    }
    if !config.is_compacted() {
        return Err(invalid(format!(
            "compaction is off for topic {name:?}: \
             `seam topic alter {name} --min-compaction-lag 0` switches it on"
        )));
    }
    let heads = find_heads(meta, name, None)?.into_iter();
    let heads = heads.map(|id| (meta.record(id).range, id));
    Ok(Command::RequestCompaction(heads.collect()))
}

/// Returns the topic's settings with `patch` applied. An ack quorum that was a majority stays one,
/// unless the patch sets it. Fails if the replica count rises above the number of nodes, or if
/// the retention of a group's log changes.
fn altered_config(
    meta: &Meta,
    topic: &TopicView,
    patch: AlterTopic,
) -> Result<TopicConfig, WireError> {
    let old = &topic.config;
    let mut new = patch.applied_to(&topic.config);
    let majority = |config: &TopicConfig| config.replicas / 2 + 1;
    if patch.ack_quorum.is_none() && old.ack_quorum == majority(old) {
        new.ack_quorum = majority(&new);
    }
    if let (None, Some(least)) = (patch.ack_quorum, kafka::least_quorum(&new)) {
        new.ack_quorum = new.ack_quorum.clamp(least, new.replicas);
    }
    check_config(meta, old, &new)?;
    let retention =
        |config: &TopicConfig| (config.retention_bytes, config.retention_ms, config.cleanup);
    if is_internal(&topic.name) && retention(&new) != retention(old) {
        return Err(invalid(if topic.name == seamlog_wire::txn::LOG_TOPIC {
            "another retention could delete the state of transactions"
        } else {
            "another retention could delete this group's commits; set --expire-after instead"
        }));
    }
    let replicas = new.replicas;
    let left = meta.staying_nodes().count();
    if replicas > old.replicas && usize::from(replicas) > left {
        let topic = topic.name.clone();
        return Err(invalid(Refusal::TooFewNodes {
            topic,
            replicas,
            left,
        }));
    }
    kafka::reconcile(new).map_err(invalid)
}
