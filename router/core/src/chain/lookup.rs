//! Read-only queries on the router's copy of the metadata.

use super::{Chains, deleted_error};
use seamlog_wire::bucket::ObjectName;
use seamlog_wire::meta::{NodeState, NodeView, SegmentView, TopicView};
use seamlog_wire::mix::SplitMix64;
use seamlog_wire::msg::Decision;
use seamlog_wire::{
    ErrorCode, NodeId, Offset, RangeId, SegmentId, TopicId, TraceContext, WireError,
};

impl Chains {
    /// Returns the topic that has `name` now. If the client names an `id`, the topic must have it.
    ///
    /// # Errors
    /// `TopicDeleted`, `UnknownTopic`, or `Unavailable` before the first update from metad.
    pub fn find_topic(&self, name: &str, id: Option<TopicId>) -> Result<&TopicView, WireError> {
        if self.version == 0 {
            let detail = "this router has no metadata from metad yet; try again shortly";
            return Err(WireError::retry(ErrorCode::Unavailable, detail));
        }
        let current = self.by_name.get(name).copied();
        let is_deleted = |id| self.topics.get(&id).is_some_and(|topic| topic.deleted);
        if id.is_some_and(|id| is_deleted(id) || current > Some(id)) {
            return Err(deleted_error(current.is_some()));
        }
        // If the client knows a newer topic, this router lags and must not serve the older one.
        let wanted = current.filter(|current| id.is_none_or(|id| id == *current));
        wanted.and_then(|id| self.topics.get(&id)).ok_or_else(|| {
            let detail = format!("no topic {name:?}; create it with `seam topic create {name}`");
            WireError::refused(ErrorCode::UnknownTopic, detail)
        })
    }

    /// Returns the topic with this id, unless it is deleted or unknown.
    pub fn topic_by_id(&self, id: TopicId) -> Option<&TopicView> {
        self.topics.get(&id).filter(|topic| !topic.deleted)
    }

    /// Returns the topics that are not deleted, ordered by name.
    pub fn current_topics(&self) -> impl Iterator<Item = &TopicView> {
        self.by_name.values().filter_map(|id| self.topics.get(id))
    }

    /// Returns the topics that are not deleted and were created after `id`, oldest first.
    pub fn topics_after(&self, id: Option<TopicId>) -> impl Iterator<Item = &TopicView> {
        let newer = self
            .topics
            .range(id.map_or(TopicId(0), |it| TopicId(it.0 + 1))..);
        newer.map(|(_, topic)| topic).filter(|topic| !topic.deleted)
    }

    /// Returns the error for a client that writes or reads `range`, whose topic is deleted.
    pub fn topic_deleted(&self, range: RangeId) -> WireError {
        let topic = || self.topics.get(&self.ranges.get(&range)?.topic?);
        deleted_error(topic().is_some_and(|topic| self.by_name.contains_key(&topic.name)))
    }

    /// Returns the id of range number `index` of `topic`. Fails as [`Self::find_topic`] does, or
    /// with `UnknownRange`.
    pub fn resolve(
        &self,
        topic: &str,
        id: Option<TopicId>,
        index: u32,
    ) -> Result<RangeId, WireError> {
        let view = self.find_topic(topic, id)?;
        view.ranges.get(index as usize).copied().ok_or_else(|| {
            let ranges = view.ranges.len();
            let detail = format!("topic {topic:?} has {ranges} ranges, no index {index}");
            WireError::refused(ErrorCode::UnknownRange, detail)
        })
    }

    /// Returns true if the range's topic is deleted or unknown. False before the first update.
    pub fn deleted(&self, range: RangeId) -> bool {
        let topic = || self.topics.get(&self.ranges.get(&range)?.topic?);
        topic().map_or(self.version > 0, |topic| topic.deleted)
    }

    /// Returns the name of the topic of `range`, unless it is deleted or unknown.
    pub fn topic_name(&self, range: RangeId) -> Option<&str> {
        self.topic_of(range).map(|topic| topic.name.as_str())
    }

    /// Returns the topic of `range`, unless it is deleted or unknown.
    pub fn topic_of(&self, range: RangeId) -> Option<&TopicView> {
        let topic = self.topics.get(&self.ranges.get(&range)?.topic?)?;
        (!topic.deleted).then_some(topic)
    }

    /// Returns the segment's view, or `None` if metad has not announced it or has reclaimed it.
    pub fn segment(&self, segment: SegmentId) -> Option<&SegmentView> {
        self.segments.get(&segment).map(Box::as_ref)
    }

    /// Returns the trace of the roll for which `candidate` was prepared. `None` if that roll has no
    /// trace, or once metad has sealed the old segment.
    pub fn roll_trace(&self, candidate: SegmentId) -> Option<TraceContext> {
        let old = self.segment(self.segment(candidate)?.spec.prior?)?;
        old.trace.filter(|_| old.state.decision().is_none())
    }

    /// Returns the trace of the roll or recovery into `segment`, also after metad has recorded it.
    pub fn trace_into(&self, segment: SegmentId) -> Option<TraceContext> {
        self.segment(self.segment(segment)?.spec.prior?)?.trace
    }

    /// Returns the node of the segment's primary, or `None` for an unknown segment.
    pub fn primary(&self, segment: SegmentId) -> Option<NodeId> {
        self.segment(segment).map(|view| view.spec.primary())
    }

    /// Returns true if `node` is known, and live or draining.
    pub fn is_alive(&self, node: NodeId) -> bool {
        let view = self.nodes.get(&node);
        view.is_some_and(|view| view.state != NodeState::Dead)
    }

    /// Returns true if `node` is in this router's zone.
    pub fn is_near(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|it| it.zone == self.zone)
    }

    /// Returns true if the segment's primary has died or restarted, so it sends no more answers.
    /// False if the segment or its node is unknown.
    pub fn primary_is_lost(&self, segment: SegmentId) -> bool {
        let node = self.primary(segment).and_then(|id| self.nodes.get(&id));
        node.zip(self.segment(segment)).is_some_and(|(node, view)| {
            let appointed = view.primary_incarnation.unwrap_or(node.incarnation);
            node.state == NodeState::Dead || appointed != node.incarnation
        })
    }

    /// Returns the number of nodes, dead ones included.
    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// Returns all nodes, dead ones included, ordered by id.
    pub fn all_nodes(&self) -> impl Iterator<Item = &NodeView> {
        self.nodes.values()
    }

    /// Returns the sealed segments of `range` that retention has not trimmed.
    pub(crate) fn sealed_segments(&self, range: RangeId) -> impl Iterator<Item = &SegmentView> {
        let chain = self.ranges.get(&range).into_iter().flat_map(|it| &it.chain);
        let views = chain.filter_map(|(_, id)| self.segment(*id));
        views.filter(|view| view.state.decision().is_some())
    }

    /// Returns the live and the draining nodes.
    pub fn live_nodes(&self) -> impl Iterator<Item = &NodeView> {
        self.nodes.values().filter(|node| self.is_alive(node.id))
    }

    /// Returns the head of `range` according to metad: its open segment, else the successor of its
    /// last sealed segment if that is known, else the last sealed one. `None` if it has no segment.
    pub fn head(&self, range: RangeId) -> Option<SegmentId> {
        let index = self.ranges.get(&range)?;
        if let Some((_, open)) = index.open.last() {
            return Some(*open);
        }
        // Empty segments share a start. The last of them has its successor outside the chain.
        let next = |id| self.decision(id).map(|decision| decision.next);
        let mut chain = index.chain.iter().map(|(_, id)| *id);
        let last = chain.rfind(|id| next(*id).and_then(|next| self.start(next)).is_none())?;
        let known_next = next(last).filter(|next| self.segments.contains_key(next));
        known_next.or(Some(last))
    }

    /// Returns the offset at which the head of `range` starts, or 0 if that is unknown. All records
    /// below it are committed, even if the head's primary has not learnt its start yet.
    pub fn decided_end(&self, range: RangeId) -> Offset {
        let prior_end = |head| Some(self.decision(self.segment(head)?.spec.prior?)?.end);
        let start = |head| self.start(head).or_else(|| prior_end(head));
        self.head(range).and_then(start).unwrap_or(Offset(0))
    }

    /// Returns true if the head starts at `offset` because of an accepted loss, so that its first
    /// entry is a gap entry.
    pub fn head_starts_with_gap(&self, range: RangeId, offset: Offset) -> bool {
        let head = self.head(range).and_then(|head| self.segment(head));
        std::iter::successors(head, |view| self.segment(view.spec.prior?))
            .take(self.segments.len()) // Wrong metadata may contain a cycle.
            .filter_map(|view| Some((view, view.state.decision()?)))
            .take_while(|(_, decision)| decision.end == offset)
            .any(|(view, _)| view.lost())
    }

    /// Returns the log start of `range`, or `None` if the range has no open or sealed segment.
    /// It may lie inside a batch, if a client has deleted records.
    pub fn earliest(&self, range: RangeId) -> Option<Offset> {
        let index = self.ranges.get(&range)?;
        Some(index.chain.first()?.0.max(index.floor))
    }

    /// Returns the segment that holds `offset`, or the head for an offset beyond all sealed
    /// segments. `None` if the offset is below the log start or the range has no segment.
    pub fn locate(&self, range: RangeId, offset: Offset) -> Option<SegmentId> {
        if offset < self.earliest(range)? {
            return None;
        }
        let chain = &self.ranges.get(&range)?.chain;
        for (start, id) in chain.range(..=(offset, SegmentId(u64::MAX))).rev() {
            match self.decision(*id) {
                None => return Some(*id),
                Some(sealed) if offset < sealed.end => return Some(*id),
                Some(sealed) if sealed.end > *start => break,
                Some(_) => {}
            }
        }
        self.head(range)
    }

    /// Returns the start of an open or sealed segment.
    fn start(&self, segment: SegmentId) -> Option<Offset> {
        self.segment(segment)?.state.retained_start()
    }

    /// Returns the end and the successor of a sealed or trimmed segment.
    pub fn decision(&self, segment: SegmentId) -> Option<Decision> {
        self.segment(segment)?.state.decision()
    }

    /// Returns the ready candidates to succeed `prior`, oldest first; none if `prior` is unknown.
    /// With `None` it returns those for the first segment of `range`.
    pub fn candidates(
        &self,
        range: RangeId,
        prior: Option<SegmentId>,
    ) -> impl Iterator<Item = SegmentId> {
        let known = prior.is_none_or(|prior| self.segments.contains_key(&prior));
        let index = self.ranges.get(&range).filter(|_| known);
        let ready = index.into_iter().flat_map(|index| &index.ready);
        ready.filter_map(move |(id, follows)| (*follows == prior).then_some(*id))
    }

    /// Returns true for a segment that is being reclaimed or was recently reclaimed, and for a
    /// candidate whose predecessor got another successor. Nothing sent to it can commit any more.
    /// False for a segment that retention has trimmed.
    pub fn never_chosen(&self, segment: SegmentId) -> bool {
        let Some(view) = self.segment(segment) else {
            return self.unchosen.contains(&segment);
        };
        let decision = view.spec.prior.and_then(|prior| self.decision(prior));
        let passed_over = decision.is_some_and(|decision| decision.next != segment);
        view.state.is_abandoned() || (view.state.is_candidate() && passed_over)
    }

    /// Returns true if the segment is deleted or being deleted, whether or not it was in the chain.
    /// False for an id that metad has not announced yet.
    pub fn discarded(&self, segment: SegmentId) -> bool {
        match self.segment(segment) {
            Some(view) => view.state.is_discarded(),
            None => segment < self.next_segment,
        }
    }

    /// Returns true if the segment is discarded or can never be chosen.
    pub fn unusable(&self, segment: SegmentId) -> bool {
        self.never_chosen(segment) || self.discarded(segment)
    }

    /// Returns the nodes that can serve `segment`: its live or draining holders once it is sealed,
    /// and before that only its primary, even a dead one. Empty for an unknown or discarded
    /// segment. If it is in the bucket, the other live nodes follow, in the same order for the
    /// whole range, so that one node can read ahead across its segments.
    pub fn readable_replicas(&self, segment: SegmentId) -> Vec<NodeId> {
        let Some(view) = self.segment(segment).filter(|_| !self.discarded(segment)) else {
            return Vec::new();
        };
        let mut nodes = view.holders.clone();
        nodes.retain(|id| match view.state.decision() {
            Some(_) => self.is_alive(*id),
            None => *id == view.spec.primary() && self.nodes.contains_key(id),
        });
        if view.object.is_some() {
            let is_other = |id: &NodeId| self.is_alive(*id) && !view.holders.contains(id);
            let mut others = Vec::from_iter(self.nodes.keys().copied().filter(is_other));
            let range = view.spec.range.0;
            others.sort_by_cached_key(|id| SplitMix64(range << 32 ^ u64::from(id.0)).next_u64());
            nodes.extend(others);
        }
        nodes
    }

    /// Returns whether `node` should have a copy of `segment`.
    pub fn is_holder(&self, segment: SegmentId, node: NodeId) -> bool {
        self.segment(segment)
            .is_some_and(|view| view.holders.contains(&node))
    }

    /// Returns the end of the run of sealed segments at the start of `range`, or `None` if its
    /// first segment is not sealed. Reads below that end do not need the head.
    pub fn sealed_end(&self, range: RangeId) -> Option<Offset> {
        let index = self.ranges.get(&range)?;
        let (_, last) = match index.open.first() {
            Some(open) => index.chain.range(..open).next_back(),
            None => index.chain.last(),
        }?;
        Some(self.decision(*last)?.end)
    }

    /// Returns the segment of `offset` if missing copies would explain why nobody serves it: it is
    /// sealed and ends after `offset`, or it is unsealed and under recovery or on dead nodes only.
    pub fn may_lack_copies(&self, range: RangeId, offset: Offset) -> Option<&SegmentView> {
        let view = self.segment(self.locate(range, offset)?)?;
        let is_orphaned =
            view.recovery.is_some() || !view.holders.iter().any(|id| self.is_alive(*id));
        let sealed = view.state.decision();
        sealed
            .map_or(is_orphaned, |sealed| offset < sealed.end)
            .then_some(view)
    }

    /// Returns the error for a reader that has waited in vain for the offset `from`, or `None`
    /// unless its segment [may lack copies](Self::may_lack_copies).
    pub fn no_copy(&self, range: RangeId, from: Offset) -> Option<WireError> {
        let view = self.may_lack_copies(range, from)?;
        let end = view.state.decision().map(|sealed| sealed.end);
        let rest = end.map_or("later ones".to_owned(), |end| format!("others below {end}"));
        let topic = self.topics.get(&self.ranges.get(&range)?.topic?)?;
        let name = &topic.name;
        let index = topic.ranges.iter().position(|id| *id == range)?;
        let place = self.describe(view.spec.id);
        let accept = format!("`seam range accept-loss {name} --range {index}`");
        // The router cannot tell a corrupt copy from a live node that it does not reach.
        let detail = if view.object.as_ref().is_some_and(|it| !it.is_bad) {
            format!(
                "no node can read offset {from} from the bucket, and perhaps {rest}: {place}; the \
                 records may be intact, so try again, and run `seam status` for the cause"
            )
        } else if let Some(object) = ObjectName::of(view) {
            format!(
                "the bucket has lost or corrupted offset {from}, and perhaps {rest}; put the \
                 object {} back, or give the records up with {accept}",
                object.file_name()
            )
        } else if view.holders.iter().any(|id| self.is_alive(*id)) {
            format!(
                "this router cannot read offset {from}, and perhaps {rest}: {place}; the records \
                 may be intact, so run `seam status` and check that the router reaches these \
                 nodes; {accept} applies only if the status says UNREADABLE or STUCK"
            )
        } else {
            format!(
                "no live node can serve offset {from}, and perhaps {rest}: {place}; bring these \
                 nodes or their disks back, or give the records up with {accept}"
            )
        };
        Some(WireError::retry(ErrorCode::NoCopy { from, end }, detail))
    }

    /// Describes a segment for an error message: `seg-4 (sealed) is on segd-1 (dead), ...`.
    pub fn describe(&self, segment: SegmentId) -> String {
        let Some(view) = self.segment(segment) else {
            return format!("{segment} is unknown to this router");
        };
        let describe_node = |id| match self.nodes.get(id).map(|node| (&node.name, node.state)) {
            Some((name, NodeState::Live)) => format!("{name} (live)"),
            Some((name, NodeState::Draining)) => format!("{name} (draining)"),
            Some((name, NodeState::Dead)) => format!("{name} (dead)"),
            None => format!("{id} (unknown)"),
        };
        let nodes: Vec<String> = view.holders.iter().map(describe_node).collect();
        let state = view.state.name();
        if nodes.is_empty() {
            return format!("{segment} ({state}) is only in the bucket");
        }
        format!("{segment} ({state}) is on {}", nodes.join(", "))
    }
}
