//! Carries out one fill: runs an [`Assembly`] into a partial copy, closes it and installs it.
//!
//! A fill builds a node's copy of a sealed segment from the nodes that have its data, the sources.

use super::Fills;
use crate::bucket::ObjectReader;
use crate::process::inbox::{FillFacts, NodeEvent};
use crate::store::{Part, TableAt};
use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use seamlog_journal::Disk;
use seamlog_wire::bucket::OBJECT_SOURCE;
use seamlog_wire::copies::{CopyState, FailedFill, Fill};
use seamlog_wire::fetch::{Fetch, Fetched, Wanted};
use seamlog_wire::frame::Frame;
use seamlog_wire::meta::{NodeView, SegmentSpec, SegmentState, SegmentView};
use seamlog_wire::msg::Decision;
use seamlog_wire::{NodeId, Offset, Tick};
use seamlog_work::blocking;
use segd_core::fill::{Assembly, FillStep, source_rankings, step_bytes, step_cost};
use segd_core::pace::Lane;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// How often a fill looks for the view of its segment, if the order has overtaken the watch.
const VIEW_POLL: Duration = Duration::from_millis(50);

/// A fill of a segment that this node holds and knows as sealed.
pub(super) struct RunningFill<'a> {
    pub fills: &'a Fills,
    pub order: &'a Fill,
    pub spec: SegmentSpec,
    /// The segment's first offset.
    pub start: Offset,
    /// The segment's end and successor.
    pub decision: Decision,
    /// The old file may have records that the new one lacks. Only an operator deletes those.
    pub keeps_old: bool,
    /// The other nodes among the order's sources whose addresses were known when the fill began.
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

impl Fills {
    /// Carries out an order that arrived at `since`, and returns its failure. Returns `None` on
    /// success, and also if the node has the copy already or the segment is being deleted. Fails
    /// unless a view shows the segment as sealed and held here by `repair_timeout_ms` after
    /// `since`.
    pub(super) async fn fill(&self, order: &Fill, since: Tick) -> Option<FailedFill> {
        let segment = order.segment;
        let outcome = match self.look_up(order, since).await.transpose()? {
            Ok(fill) => fill.run().await,
            Err(error) => Err(error),
        };
        let failure = outcome.transpose()?.unwrap_or_else(|error| {
            self.warn(format_args!("cannot fill {segment} for now: {error:#}"));
            FailedFill {
                segment,
                holes: Vec::new(),
                patched: None,
            }
        });
        self.counters.fills_failed.inc();
        Some(failure)
    }

    /// Asks the node loop about the order's segment and sources.
    pub(super) async fn facts(&self, order: &Fill) -> Result<FillFacts> {
        let (reply, facts) = oneshot::channel();
        let event = NodeEvent::Fill(Box::new(order.clone()), reply);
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
        order: &'a Fill,
        since: Tick,
    ) -> Result<Option<RunningFill<'a>>> {
        loop {
            let FillFacts {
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
                let (fills, spec, decision) = (self, view.spec, Decision { end, next });
                return Ok(Some(RunningFill {
                    fills,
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

impl RunningFill<'_> {
    /// Builds and installs the copy, or returns its holes.
    async fn run(&self) -> Result<Option<FailedFill>> {
        let Self {
            fills,
            order,
            start,
            decision,
            ..
        } = *self;
        for ranking in source_rankings(fills.me, order, |node| fills.links.is_silent(node)) {
            let (store, spec) = (Arc::clone(&fills.store), self.spec.clone());
            let mut part = blocking(move || store.open_part(spec, start, decision)).await??;
            let mut assembly =
                Assembly::new(order, &ranking, part.end()..decision.end, part.digest());
            loop {
                match assembly.step() {
                    FillStep::Read { node, offsets } => {
                        self.read(&mut assembly, node, offsets).await;
                    }
                    FillStep::Write(batches) => part = self.write(part, batches).await?,
                    FillStep::Close => return self.install(part, &ranking).await.map(|()| None),
                    FillStep::Mismatch => break,
                    FillStep::Interrupted => bail!("a source does not answer"),
                    FillStep::TooManyHoles => bail!("it has too many holes; bring a copy back"),
                    FillStep::Unreadable { holes, patched } => {
                        let (segment, patched) = (order.segment, Some(patched));
                        fills.warn(format_args!(
                            "no live node has all of {segment}; see `seam status`"
                        ));
                        return Ok(Some(FailedFill {
                            segment,
                            holes,
                            patched,
                        }));
                    }
                }
            }
            fills.counters.fill_mismatches.inc();
            blocking(move || part.discard()).await?;
        }
        bail!("no source has the records that metad committed; bring a good copy back")
    }

    /// Reads one step's worth of batches, at the node's pace, and gives them to `assembly`. Logs
    /// and returns the reason if `node` fails.
    pub async fn read(
        &self,
        assembly: &mut Assembly,
        node: NodeId,
        offsets: Range<Offset>,
    ) -> Option<String> {
        let (background, ceiling) = (&self.fills.background, self.fills.limits.ceilings().repairs);
        background.wait_for_ceiling(Lane::Fills).await;
        let max_bytes = step_bytes(ceiling);
        let why = match self.ask(node, Wanted::Batches { offsets, max_bytes }).await {
            Ok(Frame {
                msg: Fetched::Batches,
                payload,
                ..
            }) => {
                if !payload.is_empty() {
                    let cost = step_cost(ceiling, payload.len());
                    background.wait(Lane::Fills, cost).await;
                }
                let why = assembly.on_batches(node, payload).err()?;
                self.fills.counters.bad_batches.inc();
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
        self.fills.warn(format_args!("{why}"));
        Some(why)
    }

    async fn write(&self, mut part: Part, batches: Bytes) -> Result<Part> {
        let (room, bytes) = (self.fills.disk_room(), batches.len() as u64);
        let written = blocking(move || {
            room.check(batches.len())?;
            part.append(batches)?;
            anyhow::Ok(part)
        });
        let part = written.await??;
        self.fills.counters.fill_bytes.inc_by(bytes);
        Ok(part)
    }

    async fn install(&self, part: Part, ranking: &[NodeId]) -> Result<()> {
        let Self { fills, order, .. } = *self;
        let (digest, table) = (order.digest, self.find_table(ranking).await?);
        // Retention may have taken the segment meanwhile, or the replica may have caught up.
        if fills.look_up(order, Tick(0)).await?.is_none() {
            return Ok(blocking(move || part.discard()).await?);
        }
        if table.is_none() && self.start < self.decision.end {
            fills.counters.fill_tables_rebuilt.inc();
            fills.warn(format_args!(
                "no live node has the producer table of {}; this node builds one that knows only \
                 the producers of that segment",
                order.segment
            ));
        }
        let closed = blocking(move || part.close(digest, table)).await??;
        closed.install(self.keeps_old).await?;
        fills.inbox.flush().await;
        fills.counters.fills.inc();
        Ok(())
    }

    /// Returns the producer table at the segment's end, or else at its start. Returns `None` if no
    /// source has one. Fails if only a source that gave no answer may have a table.
    async fn find_table(&self, ranking: &[NodeId]) -> Result<Option<TableAt>> {
        let (mut found, mut failure, mut has_answer) = (None, None, false);
        for &node in ranking {
            if found.is_some() && (node == OBJECT_SOURCE || self.fills.links.is_silent(node)) {
                continue;
            }
            // Some segments have no table, and their repair must not wait for the bucket.
            if node == OBJECT_SOURCE && has_answer && !self.has_read_object().await {
                continue;
            }
            let answer = self.ask(node, Wanted::Table).await.map(|frame| frame.msg);
            has_answer |= answer.is_ok() && node != self.fills.me;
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
        if node == self.fills.me {
            return self.fills.read_local(request).await;
        }
        let source = self.sources.iter().find(|source| source.id == node);
        let source = source.context("metad has not published its address yet")?;
        let answer = self.fills.links.ask(source, request).await?;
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
