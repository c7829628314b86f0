//! The layout of the watch.
//!
//! Its views lack two of the topic settings. An item behind a topic's view carries them, and a
//! segment's spec goes without.

use super::{Layout, enums, structs};
use crate::TopicId;
use crate::codec::LEVEL_OF_0_2;
use crate::meta::{
    BeginRight, MetaItem, MetaUpdate, NodeState, NodeView, Recovery, RollReason, SegmentSpec,
    SegmentState, SegmentView, TopicView,
};
use crate::policy::{
    Effect, Mode, Operation, Pattern, PolicyChange, Quota, ResourceType, Rule, SaltKey, User,
    Verifier,
};
use crate::routers::RouterView;
use crate::topic::{AckMode, Anticipation, Cleanup, Placement, TopicConfig};

structs! {
    TopicView { id, name, config, ranges, deleted; has_grown }
    Additions { topic, max_record_bytes, cleanup, has_grown }
    SegmentView {
        spec, state, primary_incarnation, recovery, release_asked, roll_requested, roll_reason,
        trace, holders, holders_version; off_chain, object
    }
    SegmentSpec { id, topic, range, prior, attempt, replicas, ack_quorum, begin_right, config }
    Recovery { epoch, agent, agent_incarnation, candidate, start, loss_accepted }
    NodeView { id, name, addr, zone, incarnation, state }
    RouterView { id, name, addr, kafka_host, kafka_port }
    Rule { principal, effect, operation, resource_type, pattern, name }
    Verifier { iterations, salt, stored_key, server_key }
    Quota { producer_byte_rate, consumer_byte_rate, ranges, changes_per_s, rolls_per_s }
    SaltKey { 0 }
}

enums! {
    MetaItem {
        0 Topic(it), 1 Segment(it), 2 Node(it), 3 Ids { next_segment }, 4 History(it),
        5 Routers(it), 7 Floor { range, floor }, 8 Policy(it)
    }
    SegmentState {
        0 Planned,
        1 Ready { open_on },
        2 Open { start },
        3 Sealed { start, end, next },
        4 Trimmed { start, end, next, log_start },
        5 Reclaiming,
        6 Reclaimed,
    }
    BeginRight { 0 Root, 1 Primary, 2 Recovery(it), 3 Loss(it) }
    RollReason {
        0 Operator, 1 Drain, 2 ReplicaLost, 3 ReplicaCount, 4 Retention, 5 Expiry, 6 DiskSpace
    }
    NodeState { 0 Live, 1 Draining, 2 Dead }
    AckMode { 0 Durable, 1 Replicated }
    Placement { 0 Balanced, 1 RoundRobin, 2 Sticky }
    Anticipation { 0 Soft, 1 AtOpen, 2 Off }
    Cleanup { 0 Delete, 1 Compact, 2 CompactDelete }
    PolicyChange {
        0 AddRule(it), 1 RemoveRule(it), 2 SetUser(it), 3 RemoveUser(it), 4 SetQuota { principal,
        quota }, 5 SetMode(it), 6 SetSaltKey(it)
    }
    Effect { 0 Allow, 1 Deny }
    Operation {
        0 All, 1 Read, 2 Write, 3 Create, 4 Delete, 5 Alter, 6 Describe, 7 ClusterAction,
        8 DescribeConfigs, 9 AlterConfigs, 10 IdempotentWrite
    }
    ResourceType { 0 Topic, 1 Group, 2 Cluster }
    Pattern { 0 Literal, 1 Prefixed }
    Mode { 0 Off, 1 Warn, 2 Enforce }
}

impl Layout for User {
    fn put(&self, out: &mut Vec<u8>) -> Option<()> {
        (!self.is_by_mechanism).then_some(())?;
        self.name.put(out)?;
        self.sha256.as_ref()?.put(out)?;
        self.sha512.as_ref()?.put(out)
    }

    fn take(from: &mut &[u8]) -> Option<Self> {
        Some(User {
            name: Layout::take(from)?,
            sha256: Some(Layout::take(from)?),
            sha512: Some(Layout::take(from)?),
            is_by_mechanism: false,
        })
    }
}

macro_rules! settings {
    ($($name:ident)*) => {
        impl Layout for TopicConfig {
            fn put(&self, out: &mut Vec<u8>) -> Option<()> {
                self.setting_above(LEVEL_OF_0_2).is_none().then_some(())?;
                self.kafka.is_empty().then_some(())?;
                $(self.$name.put(out)?;)*
                Some(())
            }

            fn take(from: &mut &[u8]) -> Option<Self> {
                Some(Self { $($name: Layout::take(from)?,)* ..Self::default() })
            }
        }
    };
}

settings! {
    ranges ack replicas ack_quorum placement anticipation segment_bytes segment_records max_age_ms
    expire_ms retention_bytes retention_ms
}

/// The number of [`Additions`] among the variants of an item.
const ADDITIONS: u8 = 6;

/// The item that follows a topic's view, unless all its values are the defaults.
#[derive(PartialEq)]
struct Additions {
    topic: TopicId,
    max_record_bytes: u32,
    cleanup: Cleanup,
    has_grown: bool,
}

impl Additions {
    fn of(topic: &TopicView) -> Option<Additions> {
        let new = |config: &TopicConfig, has_grown| Additions {
            topic: topic.id,
            max_record_bytes: config.max_record_bytes,
            cleanup: config.cleanup,
            has_grown,
        };
        let additions = new(&topic.config, topic.has_grown);
        (additions != new(&TopicConfig::default(), false)).then_some(additions)
    }
}

/// Like [`Layout::put`].
pub fn put_update(update: &MetaUpdate, out: &mut Vec<u8>) -> Option<()> {
    let (mut items, mut count) = (Vec::new(), update.items.len());
    for item in &update.items {
        if let MetaItem::Topic(topic) = item
            && let Some(additions) = Additions::of(topic)
        {
            let mut rest = topic.clone();
            rest.has_grown = false;
            MetaItem::Topic(rest).put(&mut items)?;
            (ADDITIONS, additions).put(&mut items)?;
            count += 1;
        } else {
            item.put(&mut items)?;
        }
    }
    ((update.version, update.reset), count).put(out)?;
    out.append(&mut items);
    Some(())
}

/// Like [`Layout::take`]. Additions at the update's start go to the last of the `earlier` items.
pub fn take_update(from: &mut &[u8], earlier: &mut [MetaItem]) -> Option<MetaUpdate> {
    let ((version, reset), mut items) = (Layout::take(from)?, Vec::new());
    for _ in 0..usize::take(from)? {
        if from.first() != Some(&ADDITIONS) {
            items.push(MetaItem::take(from)?);
            continue;
        }
        let (_, additions) = <(u8, Additions)>::take(from)?;
        let MetaItem::Topic(topic) = items.last_mut().or(earlier.last_mut())? else {
            return None;
        };
        (topic.id == additions.topic).then_some(())?;
        topic.config.max_record_bytes = additions.max_record_bytes;
        topic.config.cleanup = additions.cleanup;
        topic.has_grown = additions.has_grown;
    }
    Some(MetaUpdate {
        version,
        reset,
        items,
    })
}
