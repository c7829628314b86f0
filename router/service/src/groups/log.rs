//! Reads and writes one group's log for a router.
//!
//! A change counts only once the coordinator has read it back and the state machine has applied it.
//! So a coordinator that is cut off or superseded confirms nothing.

use super::failure::GroupLogError;
use super::growth;
use super::upkeep::Upkeep;
use crate::cluster::offsets;
use crate::session::handle::Session;
use crate::state_log::StateLog;
use futures::future::BoxFuture;
use seamlog_group::admin::LogId;
use seamlog_group::entry::{GroupEntry, Writer};
use seamlog_group::kafka::KafkaChange;
use seamlog_group::log::is_plain_name;
use seamlog_group::membership::Change;
use seamlog_group::replay::Replay;
use seamlog_group::state::{ApplyOutcome, Group};
use seamlog_transport::clock::unix_ms;
use seamlog_wire::{ErrorCode, RangeId, WireError};
use std::time::Duration;

/// [`GroupLog::follow`] returns after it has applied this many bytes.
const RECOUNT_BYTES: usize = 16 << 10;

/// One group's log, read to its end.
///
/// After an error or a cancelled call the caller must drop it and open the log again. Only
/// [`Self::follow`] is cancel safe, and only that call has no time limit.
pub struct GroupLog {
    /// A session with the router's own rights.
    pub session: Session,
    pub id: LogId,
    /// The group's name, if the caller knows it and the log's name is its hash.
    hashed_name: Option<String>,
    log: StateLog<Replay>,
    writer: Writer,
    upkeep: Upkeep,
}

impl GroupLog {
    pub(crate) async fn open(
        session: &Session,
        payer: &Session,
        name: Option<&str>,
        range: RangeId,
    ) -> Result<Self, GroupLogError> {
        let id = session
            .cluster
            .metadata
            .read()
            .topic_of(range)
            .map(|it| LogId {
                topic: it.name.clone(),
                id: it.id,
            });
        let id = id.ok_or(GroupLogError::Superseded)?;
        let log = StateLog::<Replay>::read(payer, range).await?;
        let state = log.machine.group().expect("`read` has found the state");
        if let Some((name, other)) = name.zip(state.name())
            && name != other
        {
            let detail = format!("the group {other:?} has the same hash; choose another name");
            return Err(WireError::refused(ErrorCode::AlreadyExists, detail).into());
        }
        let writer = Writer {
            id: rand::random(),
            read_until: state.next(),
        };
        let opened = GroupLog {
            session: session.clone(),
            id,
            hashed_name: name.filter(|it| !is_plain_name(it)).map(str::to_owned),
            log,
            writer,
            upkeep: Upkeep::new(session.clone(), range),
        };
        opened.note_pending();
        Ok(opened)
    }

    /// Has the search for hanging transactions check those that have offsets here.
    pub fn note_pending(&self) {
        if self.state().pending().next().is_some() {
            let open_ranges = &self.session.cluster.open_ranges;
            open_ranges.note(self.range(), self.state().next());
        }
    }

    /// Returns the state as far as the log is read. It includes every write that has returned.
    pub fn state(&self) -> &Group {
        self.log
            .machine
            .group()
            .expect("`open` has found the state")
    }

    pub fn range(&self) -> RangeId {
        self.log.range()
    }

    /// Returns this writer's random id, by which it recognizes its own reset of offsets in the log.
    pub fn ticket(&self) -> u64 {
        self.writer.id
    }

    /// Charges `payer` for the entries since the last call. A tiny join request can rewrite all
    /// members and their assignments.
    pub fn charge(&mut self, payer: &Session) {
        self.log.charge(payer);
    }

    /// Appends `changes` in order and reads them back. Returns the outcome of each: `Applied`,
    /// `OtherKind`, `Full`, or `Stale` for a commit in a topic that was created again.
    pub fn write(
        &mut self,
        changes: Vec<KafkaChange>,
    ) -> BoxFuture<'_, Result<Vec<ApplyOutcome>, GroupLogError>> {
        Box::pin(self.write_changes(changes))
    }

    async fn write_changes(
        &mut self,
        mut changes: Vec<KafkaChange>,
    ) -> Result<Vec<ApplyOutcome>, GroupLogError> {
        // The entries would not apply, and each member of the SDK would have to read them.
        if self.has_native_members().await? {
            return Ok(vec![ApplyOutcome::OtherKind; changes.len()]);
        }
        let writer = self.writer;
        let commits = changes.iter().flat_map(KafkaChange::commits);
        let used = Vec::from_iter(commits.map(|it| it.topic.clone()));
        let mut first = Vec::from_iter(self.upkeep.forget_deleted(self.state(), &used));
        if let Some(name) = &self.hashed_name
            && self.state().name().is_none()
        {
            let change = KafkaChange::Name(name.clone());
            first.push(GroupEntry::Kafka { writer, change });
        }
        let metadata = &self.session.cluster.metadata;
        let read = growth::note_topics(&metadata.read(), &mut changes);
        let starts = growth::starts(&metadata.read(), self.state(), read.iter().chain(&used));
        let starts = starts.map(KafkaChange::Offsets);
        let starts = starts.filter(|change| self.state().refusal_of_change(change).is_none());
        first.extend(starts.map(|change| GroupEntry::Kafka { writer, change }));
        self.append(first).await?;
        self.upkeep.raise_copies(&used);

        // A change above the group's limits may not even fit into a batch.
        let (mut refusals, mut entries) = (Vec::new(), Vec::new());
        for change in changes {
            let refusal = self.state().refusal_of_change(&change);
            if refusal.is_none() {
                entries.push(GroupEntry::Kafka { writer, change });
            }
            refusals.push(refusal);
        }
        let mut applied = self.append(entries).await?.into_iter();
        let outcomes = refusals.into_iter().map(|it| it.or_else(|| applied.next()));
        Ok(outcomes.flatten().collect())
    }

    /// Like [`Self::append_unfenced`], for a cycle of the members whose ranges routers assign. The
    /// log's upkeep goes first.
    pub fn write_for_members(
        &mut self,
        entries: Vec<GroupEntry>,
    ) -> BoxFuture<'_, Result<Vec<ApplyOutcome>, GroupLogError>> {
        Box::pin(async move {
            if self.hashed_name.is_some() && self.state().name().is_none() {
                self.write_changes(Vec::new()).await?;
            }
            let mut used = Vec::new();
            for entry in &entries {
                if let GroupEntry::Membership(change) = entry {
                    used.extend(change.topics());
                }
            }
            let state = self.state();
            let mut all = Vec::from_iter(self.upkeep.forget_deleted(state, &used));
            let starts = growth::starts(&self.session.cluster.metadata.read(), state, &used);
            all.extend(starts.map(|it| GroupEntry::Membership(Change::Start(it))));
            self.upkeep.raise_copies(&used);
            let own = all.len();
            all.extend(entries);
            Ok(self.append_unfenced(all).await?.split_off(own))
        })
    }

    /// Appends `entries` and reads them back. Returns the outcome of each.
    pub async fn append(
        &mut self,
        entries: Vec<GroupEntry>,
    ) -> Result<Vec<ApplyOutcome>, GroupLogError> {
        let outcomes = self.append_unfenced(entries).await?;
        self.check_fence()?;
        Ok(outcomes)
    }

    /// Like [`Self::append`], for entries that apply whoever coordinates the group.
    pub async fn append_unfenced(
        &mut self,
        entries: Vec<GroupEntry>,
    ) -> Result<Vec<ApplyOutcome>, GroupLogError> {
        let values = Vec::from_iter(entries.iter().map(GroupEntry::encode));
        Ok(self.log.append(values).await?)
    }

    fn check_fence(&self) -> Result<(), GroupLogError> {
        if self.state().has_superseded(self.writer) {
            return Err(GroupLogError::Superseded);
        }
        Ok(())
    }

    /// Reads up to the high watermark, so that the state shows what others wrote before the call.
    pub fn refresh(&mut self) -> BoxFuture<'_, Result<(), GroupLogError>> {
        Box::pin(async move {
            let cluster = &self.session.cluster;
            let range = self.log.range();
            if cluster.metadata.read().deleted(range) {
                return Err(GroupLogError::Superseded);
            }
            let end = offsets::latest(cluster, range).await?;
            self.log.apply_until(end).await?;
            self.check_fence()
        })
    }

    /// Evicts the members of release 0.3.0 that have timed out. Returns whether others are left.
    pub fn has_native_members(&mut self) -> BoxFuture<'_, Result<bool, GroupLogError>> {
        Box::pin(async move {
            if !self.state().members().is_empty() {
                self.refresh().await?;
                let evictions = self.log.machine.overdue_evictions(unix_ms() as i64);
                self.append(evictions).await?;
            }
            Ok(!self.state().members().is_empty())
        })
    }

    /// Applies what others write. Returns when the state may have grown so much that the caller
    /// must count its memory again, or may concern a member that this router serves. Fails if this
    /// coordinator is superseded. Cancel safe.
    pub fn follow(&mut self) -> BoxFuture<'_, Result<(), GroupLogError>> {
        Box::pin(async move {
            loop {
                self.check_fence()?;
                if self.log.followed_bytes >= RECOUNT_BYTES {
                    self.log.followed_bytes = 0;
                    return Ok(());
                }
                self.log.apply_next().await?;
                if self.state().has_membership() {
                    return self.check_fence();
                }
            }
        })
    }

    /// Returns how often a group with members must write, so that its log does not expire.
    pub fn alive_interval(&self) -> Duration {
        self.upkeep.alive_interval()
    }
}
