//! Turns operators' requests into commands.

use super::proposals::Waiter;
use super::{Answer, Context, Planner, ReplyId};
use crate::{Command, Departure, Meta, Refusal};
use seam_wire::admin::AdminChange;
use seam_wire::error::{ErrorCode, WireError};
use seam_wire::meta::{NodeState, RollReason, TopicView};
use seam_wire::topic::{AlterTopic, TopicConfig, is_internal, validate_name};
use seam_wire::{SegmentId, TopicId};

impl Planner {
    /// Proposes the commands for `request`, or answers immediately if it is invalid or needs none.
    pub(super) fn on_admin(&mut self, cx: Context<'_>, request: AdminChange, reply: ReplyId) {
        if let Err(error) = self.try_admin(cx, request, reply) {
            self.reply(reply, Answer::Failed(error));
        }
    }

    fn try_admin(
        &mut self,
        cx: Context<'_>,
        request: AdminChange,
        reply: ReplyId,
    ) -> Result<(), WireError> {
        let command = match request {
            AdminChange::CreateTopic { name, config } => {
                validate_name(&name).map_err(invalid)?;
                config.validate().map_err(invalid)?;
                if cx.meta.topic_named(&name).is_some() {
                    return Err(WireError::from(&Refusal::TopicExists { name }));
                }
                self.check_room_for_topic(cx, &config)?;
                Command::CreateTopic {
                    id: self.unused_topic_id(cx.meta),
                    placements: self.place_topic(cx, &config).map_err(unavailable)?,
                    name,
                    config,
                }
            }
            AdminChange::AlterTopic { name, patch } => {
                let topic = find_topic(cx.meta, &name)?;
                let config = altered_config(cx.meta, &topic, patch)?;
                Command::AlterTopic {
                    topic: topic.id,
                    expected: topic.config,
                    config,
                }
            }
            AdminChange::DeleteTopic { name } => Command::DeleteTopic {
                topic: find_topic(cx.meta, &name)?.id,
            },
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
            } => return self.on_check(cx, node, purpose, reserve, reply),
            AdminChange::EndReservation { node } => {
                let Some(departure) = cx.meta.reservation(node).map(Departure::EndReservation)
                else {
                    self.reply(reply, Answer::Recorded);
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
                return self.accept_loss(cx, head, reply);
            }
            AdminChange::AcceptSealedLoss {
                name,
                range_index,
                consent,
            } => self.accept_sealed_loss(cx, &name, range_index, &consent)?,
            AdminChange::AcknowledgeLosses => Command::AcknowledgeLosses,
            AdminChange::RollTopic { name, range_index } => {
                let heads = find_heads(cx.meta, &name, range_index)?;
                self.roll_calls.entry(reply).or_default().outstanding = heads.len();
                for head in heads {
                    let command = roll_request(cx.meta, head, RollReason::Operator);
                    self.propose_for(cx, command, Waiter::Roll(reply, head));
                }
                return Ok(());
            }
        };
        self.propose_for(cx, command, Waiter::Request(reply));
        Ok(())
    }

    /// Returns an id above those of all topics, including topics that are only proposed.
    fn unused_topic_id(&self, meta: &Meta) -> TopicId {
        let mut next = meta.next_topic;
        for command in self.proposals.commands() {
            if let Command::CreateTopic { id, .. } = command {
                next = next.max(id.0 + 1);
            }
        }
        TopicId(next)
    }
}

/// Returns the topic's settings with `patch` applied. An ack quorum that was a majority stays one,
/// unless the patch sets it. Fails if the replica count rises above the number of nodes, or if
/// the retention of a group's log changes.
fn altered_config(
    meta: &Meta,
    topic: &TopicView,
    patch: AlterTopic,
) -> Result<TopicConfig, WireError> {
    let (old, mut new) = (&topic.config, patch.applied_to(&topic.config));
    let majority = |config: &TopicConfig| config.replicas / 2 + 1;
    if patch.ack_quorum.is_none() && old.ack_quorum == majority(old) {
        new.ack_quorum = majority(&new);
    }
    new.validate().map_err(invalid)?;
    let retention = |config: &TopicConfig| (config.retention_bytes, config.retention_ms);
    if is_internal(&topic.name) && retention(&new) != retention(old) {
        let why = "another retention could delete this group's commits; set --expire-after instead";
        return Err(invalid(why));
    }
    let (replicas, left) = (new.replicas, meta.staying_nodes().count());
    if replicas > old.replicas && usize::from(replicas) > left {
        let topic = topic.name.clone();
        return Err(invalid(Refusal::TooFewNodes {
            topic,
            replicas,
            left,
        }));
    }
    Ok(new)
}

/// Returns the command that asks the primary of `head` to roll. Panics if the segment is unknown.
pub(super) fn roll_request(meta: &Meta, head: SegmentId, reason: RollReason) -> Command {
    Command::RequestRoll {
        segment: head,
        expected: meta.record(head).roll_requested,
        reason,
        trace: meta.record(head).trace,
    }
}

/// Returns a non-retryable `InvalidArgument` error.
pub(super) fn invalid(why: impl ToString) -> WireError {
    WireError::refused(ErrorCode::InvalidArgument, why.to_string())
}

/// Returns a retryable `Unavailable` error.
pub(super) fn unavailable(why: impl ToString) -> WireError {
    WireError::retry(ErrorCode::Unavailable, why.to_string())
}

fn find_topic(meta: &Meta, name: &str) -> Result<TopicView, WireError> {
    meta.topic_named(name).ok_or_else(|| {
        let why = format!("topic {name:?} does not exist");
        WireError::refused(ErrorCode::UnknownTopic, why)
    })
}

/// Returns the heads of a topic, or only the head of the range at `index`. Fails if there is none.
pub(super) fn find_heads(
    meta: &Meta,
    name: &str,
    index: Option<u32>,
) -> Result<Vec<SegmentId>, WireError> {
    let topic = find_topic(meta, name)?;
    let last = topic.ranges.len() - 1;
    if let Some(index) = index.filter(|index| *index as usize > last) {
        let why = format!("topic {name:?} has ranges 0 to {last}, not {index}");
        return Err(WireError::refused(ErrorCode::UnknownRange, why));
    }
    let ranges = topic.ranges.iter().filter_map(|id| meta.range(*id));
    let selected = ranges.filter(|range| index.is_none_or(|index| index == range.index));
    let heads: Vec<SegmentId> = selected.filter_map(|range| range.head).collect();
    if heads.is_empty() {
        let why = format!("no segment of topic {name:?} is open yet: try again");
        return Err(unavailable(why));
    }
    Ok(heads)
}
