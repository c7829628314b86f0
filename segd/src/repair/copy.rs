//! Carries out one repair: runs an [`Assembly`] into a partial copy, adds the footer, and puts the
//! file in the place of the node's old one.

use super::Repairs;
use crate::bucket::ObjectReader;
use crate::process::inbox::{NodeEvent, RepairFacts};
use crate::store::{Part, TableAt};
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use seamlog_journal::Disk;
use seamlog_wire::bucket::OBJECT_SOURCE;
use seamlog_wire::copies::{CopyState, FailedRepair, Repair};
use seamlog_wire::fetch::{Fetch, Fetched, Wanted};
use seamlog_wire::frame::Frame;
use seamlog_wire::meta::{NodeView, SegmentSpec, SegmentState, SegmentView};
use seamlog_wire::msg::Decision;
use seamlog_wire::{NodeId, Offset, Tick};
use seamlog_work::blocking;
use segd_core::pace::Lane;
use segd_core::repair::{Assembly, RepairStep, source_rankings, step_bytes, step_cost};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// How often a repair looks for the view of its segment, if the order has overtaken the watch.
const VIEW_POLL: Duration = Duration::from_millis(50);

/// A repair of a segment that this node holds and knows as sealed.
pub(super) struct RunningRepair<'a> {
    pub repairs: &'a Repairs,
    pub order: &'a Repair,
    pub spec: SegmentSpec,
    /// The segment's first offset.
    pub start: Offset,
    /// The segment's end and successor.
    pub decision: Decision,
    /// The old file may have records that the new one lacks. Only an operator deletes those.
    pub keeps_old: bool,
    /// The other nodes among the order's sources whose addresses were known when the repair began.
    pub sources: Vec<NodeView>,
    /// Reads the segment's object, if it has one and the node has a bucket.
    pub object: Option<tokio::sync::Mutex<ObjectReader>>,
}

/// Keeps background writes away from the last part of the disk, which is for appends.
#[derive(Clone)]
pub struct DiskRoom {
    disk: Arc<dyn Disk>,
    reserve_bytes: u64,
}

impl DiskRoom {
    /// Fails unless `bytes` more leave the reserve free. Blocks.
    pub fn check(&self, bytes: usize) -> Result<()> {
        let reserve = self.reserve_bytes.min(self.disk.total_bytes()? / 10);
        ensure!(
            self.disk.free_bytes()?.saturating_sub(bytes as u64) >= reserve,
            "the disk is nearly full; free space, or lower limits.repair_reserve_bytes"
        );
        Ok(())
    }
}

impl Repairs {
    /// Carries out an order that arrived at `since`, and returns its failure. Returns `None` on
    /// success, and also if the node has the copy already or the segment is being deleted. Fails
    /// unless a view shows the segment as sealed and held here by `repair_timeout_ms` after
    /// `since`.
    pub(super) async fn repair(&self, order: &Repair, since: Tick) -> Option<FailedRepair> {
        let segment = order.segment;
        let outcome = match self.look_up(order, since).await.transpose()? {
            Ok(repair) => repair.run().await,
            Err(error) => Err(error),
        };
        let failure = outcome.transpose()?.unwrap_or_else(|error| {
            self.warn(format_args!("cannot repair {segment} for now: {error:#}"));
            FailedRepair {
                segment,
                holes: Vec::new(),
                patched: None,
            }
        });
        self.counters.repairs_failed.inc();
        Some(failure)
    }

    /// Asks the node loop about the order's segment and sources.
    pub(super) async fn facts(&self, order: &Repair) -> Result<RepairFacts> {
        let (reply, facts) = oneshot::channel();
        let event = NodeEvent::Repair(Box::new(order.clone()), reply);
        let _ = self.inbox.internal.send(event);
        facts.await.context("the node is stopping")
    }

    pub(super) fn object_of(&self, view: &SegmentView) -> Option<tokio::sync::Mutex<ObjectReader>> {
        Some(self.bucket.as_ref()?.reader_of(view)?.into())
    }

    pub fn disk_room(&self) -> DiskRoom {
        DiskRoom {
            disk: self.store.home(),
            reserve_bytes: self.limits.repair_reserve_bytes,
        }
    }

    /// Returns `None` if the node has the copy already or the segment is being deleted. Waits for a
    /// view that fits the order, until `repair_timeout_ms` after `since`.
    async fn look_up<'a>(
        &'a self,
        order: &'a Repair,
        since: Tick,
    ) -> Result<Option<RunningRepair<'a>>> {
        loop {
            let RepairFacts {
                view,
                copy,
                is_disputed,
                sources,
            } = self.facts(order).await?;
            let is_done =
                matches!(copy, CopyState::Closed(own) if order.digest.is_none_or(|it| it == own));
            if is_done || view.as_ref().is_some_and(|view| view.state.is_discarded()) {
                return Ok(None);
            }
            if let Some(view) = view.filter(|view| view.holders.contains(&self.me))
                && let SegmentState::Sealed { start, end, next } = view.state
            {
                let object = self.object_of(&view);
                let repairs = self;
                let spec = view.spec;
                let decision = Decision { end, next };
                return Ok(Some(RunningRepair {
                    repairs,
                    order,
                    spec,
                    start,
                    decision,
                    keeps_old: is_disputed || !order.holes.is_empty(),
                    sources,
                    object,
                }));
            }
            ensure!(
                self.clock.now() < since.after_ms(self.limits.repair_timeout_ms),
                "metad's watch does not show it as sealed and held by this node"
            );
            tokio::time::sleep(VIEW_POLL).await;
        }
    }
}

impl RunningRepair<'_> {
    /// Builds and installs the copy, or returns its holes.
    async fn run(&self) -> Result<Option<FailedRepair>> {
        let Self {
            repairs,
            order,
            start,
            decision,
            ..
        } = *self;
        for ranking in source_rankings(repairs.me, order, |node| repairs.links.is_silent(node)) {
            let store = Arc::clone(&repairs.store);
            let spec = self.spec.clone();
            let mut part = blocking(move || store.open_part(spec, start, decision)).await??;
            let mut assembly =
                Assembly::new(order, &ranking, part.end()..decision.end, part.digest());
            loop {
                match assembly.step() {
                    RepairStep::Read { node, offsets } => {
                        self.read(&mut assembly, node, offsets).await;
                    }
                    RepairStep::Write(batches) => part = self.write(part, batches).await?,
                    RepairStep::Close => return self.install(part, &ranking).await.map(|()| None),
                    RepairStep::Mismatch => break,
                    RepairStep::Interrupted => bail!("a source does not answer"),
                    RepairStep::TooManyHoles => bail!("it has too many holes; bring a copy back"),
                    RepairStep::Unreadable { holes, patched } => {
                        let segment = order.segment;
                        let patched = Some(patched);
                        repairs.warn(format_args!(
                            "no live node has all of {segment}; see `seam status`"
                        ));
                        return Ok(Some(FailedRepair {
                            segment,
                            holes,
                            patched,
                        }));
                    }
                }
            }
            repairs.counters.repair_mismatches.inc();
            blocking(move || part.discard()).await?;
        }
        bail!("no source has the records that metad committed; bring a good copy back")
    }

    /// Reads one step's worth of batches, within the node's rate limit, and gives them to
    /// `assembly`. Logs and returns the reason if `node` fails.
    pub async fn read(
        &self,
        assembly: &mut Assembly,
        node: NodeId,
        offsets: Range<Offset>,
    ) -> Option<String> {
        let background = &self.repairs.background;
        let ceiling = self.repairs.limits.ceilings().repairs;
        background.wait_for_ceiling(Lane::Repairs).await;
        let max_bytes = step_bytes(ceiling);
        let why = match self.ask(node, Wanted::Batches { offsets, max_bytes }).await {
            Ok(Frame {
                msg: Fetched::Batches,
                payload,
                ..
            }) => {
                if !payload.is_empty() {
                    let cost = step_cost(ceiling, payload.len());
                    background.wait(Lane::Repairs, cost).await;
                }
                let why = assembly.on_batches(node, payload).err()?;
                self.repairs.counters.bad_batches.inc();
                why
            }
            answer => {
                assembly.on_silence(node);
                answer.map_or_else(|error| format!("{error:#}"), |_| "wrong answer".to_owned())
            }
        };
        let why = match node {
            OBJECT_SOURCE => format!("cannot read {} in the bucket: {why}", self.spec.id),
            _ => format!("cannot read {} on {node}: {why}", self.spec.id),
        };
        self.repairs.warn(format_args!("{why}"));
        Some(why)
    }

    async fn write(&self, mut part: Part, batches: Bytes) -> Result<Part> {
        let room = self.repairs.disk_room();
        let bytes = batches.len() as u64;
        let written = blocking(move || {
            room.check(batches.len())?;
            part.append(batches)?;
            anyhow::Ok(part)
        });
        let part = written.await??;
        self.repairs.counters.repair_bytes.inc_by(bytes);
        Ok(part)
    }

    async fn install(&self, part: Part, ranking: &[NodeId]) -> Result<()> {
        let Self { repairs, order, .. } = *self;
        let digest = order.digest;
        let table = self.find_table(ranking).await?;
        // Retention may have taken the segment meanwhile, or the replica may have caught up.
        if repairs.look_up(order, Tick(0)).await?.is_none() {
            return Ok(blocking(move || part.discard()).await?);
        }
        if table.is_none() && self.start < self.decision.end {
            repairs.counters.repair_tables_rebuilt.inc();
            repairs.warn(format_args!(
                "no live node has the producer table of {}; this node builds one that knows only \
                 the producers of that segment",
                order.segment
            ));
        }
        let closed = blocking(move || part.close(digest, table)).await??;
        closed.install(self.keeps_old).await?;
        repairs.inbox.flush().await;
        repairs.counters.repairs.inc();
        Ok(())
    }

    /// Returns the producer table at the segment's end, or else at its start. Returns `None` if no
    /// source has one. Fails if only a source that gave no answer may have a table.
    async fn find_table(&self, ranking: &[NodeId]) -> Result<Option<TableAt>> {
        let mut found = None;
        let mut failure = None;
        let mut has_answer = false;
        for &node in ranking {
            if found.is_some() && (node == OBJECT_SOURCE || self.repairs.links.is_silent(node)) {
                continue;
            }
            // Some segments have no table, and their repair must not wait for the bucket.
            if node == OBJECT_SOURCE && has_answer && !self.has_read_object().await {
                continue;
            }
            let answer = self.ask(node, Wanted::Table).await.map(|frame| frame.msg);
            has_answer |= answer.is_ok() && node != self.repairs.me;
            match answer {
                Ok(Fetched::Table(Some(table))) if table.0 == self.decision.end => {
                    return Ok(Some(table));
                }
                Ok(Fetched::Table(Some(table))) if table.0 == self.start => found = Some(table),
                Ok(_) => {}
                Err(error) => failure = Some(error.context(format!("no table from {node}"))),
            }
        }
        if let (None, Some(error)) = (&found, failure) {
            return Err(error);
        }
        Ok(found)
    }

    async fn has_read_object(&self) -> bool {
        match &self.object {
            Some(reader) => reader.lock().await.has_read(),
            None => false,
        }
    }

    async fn ask(&self, node: NodeId, wanted: Wanted) -> Result<Frame<Fetched>> {
        if node == OBJECT_SOURCE {
            return self.ask_object(wanted).await;
        }
        let request = Frame::new(Fetch {
            start: self.start,
            wanted,
        });
        let request = request.range(self.spec.range).segment(self.spec.id);
        if node == self.repairs.me {
            return self.repairs.read_local(request).await;
        }
        let source = self.sources.iter().find(|source| source.id == node);
        let source = source.context("metad has not published its address yet")?;
        let answer = self.repairs.links.ask(source, request).await?;
        if let Fetched::Error(error) = answer.msg {
            bail!(error.detail);
        }
        Ok(answer)
    }

    /// Answers as a node would, from the segment's object.
    async fn ask_object(&self, wanted: Wanted) -> Result<Frame<Fetched>> {
        let reader = self.object.as_ref();
        let mut reader = reader
            .context("this node has no bucket, or its view no object")?
            .lock()
            .await;
        Ok(match wanted {
            Wanted::Batches { offsets, max_bytes } => Frame::new(Fetched::Batches)
                .payload(reader.salvage(offsets, max_bytes as usize).await?),
            Wanted::Table => {
                let table = reader.table().await?;
                Frame::new(Fetched::Table(table.map(|it| (self.decision.end, it))))
            }
        })
    }
}
