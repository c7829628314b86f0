//! Builds the outputs of a compaction: the shell around [`segd_core::compaction`].
//!
//! The node reads the inputs as a repair does, from its own disk, other holders or the bucket, and
//! under the same rate limit. It writes each output to a file `ID.part`, renames it into place, and
//! reads it back. metad reclaims the outputs of a compaction that fails, so the node need not clean
//! them up.

use crate::process::background::Background;
use crate::process::config::SegdLimits;
use crate::process::inbox::Inbox;
use crate::process::metrics::NodeMetrics;
use crate::repair::Repairs;
use crate::store::{CopyCheck, Part, Store};
use anyhow::{Context, Result};
use bytes::Bytes;
use parking_lot::Mutex;
use seamlog_transport::clock::Clock;
use seamlog_wire::SegmentId;
use seamlog_wire::compaction::{
    CompactionInput, CompactionOrder, CompactionResult, CompactorState,
};
use seamlog_wire::copies::Digest;
use seamlog_wire::meta::SegmentView;
use seamlog_wire::msg::Decision;
use seamlog_wire::table::TableSnapshot;
use seamlog_work::blocking;
use segd_core::compaction::{KeyMap, Rewriter};
use segd_core::pace::Lane;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::sleep;

/// How often a compactor looks whether its compaction has begun or ended.
const VIEW_POLL: Duration = Duration::from_millis(100);

/// Returns the first 128 bits of the key's SHA-256.
fn hash_key(key: &[u8]) -> u128 {
    let digest = ring::digest::digest(&ring::digest::SHA256, key);
    let front = digest.as_ref().first_chunk();
    u128::from_be_bytes(*front.expect("a digest has 32 bytes"))
}

/// The node's latest compaction.
#[derive(Default)]
struct Builds {
    /// The id of that compaction. Ids rise, so an order with a lower one is from a deposed leader.
    compaction: SegmentId,
    /// The order, until [`Compactor::run`] takes it.
    order: Option<CompactionOrder>,
    /// `None` once the watch has shown that the compaction has ended.
    state: Option<CompactorState>,
}

/// Carries out the leader's orders to compact, one at a time.
pub struct Compactor {
    /// Reads the inputs.
    repairs: Arc<Repairs>,
    store: Arc<Store>,
    inbox: Inbox,
    counters: Arc<NodeMetrics>,
    background: Background,
    clock: Clock,
    /// How long an order waits for the watch to show its compaction.
    view_timeout_ms: u64,
    builds: Mutex<Builds>,
    /// Wakes [`Compactor::run`].
    ordered: Notify,
}

impl Compactor {
    pub fn new(
        limits: &SegdLimits,
        repairs: &Arc<Repairs>,
        store: &Arc<Store>,
        inbox: &Inbox,
        counters: &Arc<NodeMetrics>,
        background: &Background,
    ) -> Arc<Compactor> {
        Arc::new(Compactor {
            repairs: Arc::clone(repairs),
            store: Arc::clone(store),
            inbox: inbox.clone(),
            counters: Arc::clone(counters),
            background: background.clone(),
            clock: Clock::new(),
            view_timeout_ms: limits.repair_timeout_ms,
            builds: Mutex::default(),
            ordered: Notify::new(),
        })
    }

    /// Starts the compaction in `order`, and abandons any earlier compaction. Ignores a
    /// repeated or older order.
    pub fn order(&self, order: CompactionOrder) {
        let mut builds = self.builds.lock();
        if order.compaction > builds.compaction {
            builds.compaction = order.compaction;
            builds.state = Some(CompactorState::Running { percent: 0 });
            builds.order = Some(order);
            self.ordered.notify_one();
        }
    }

    /// Returns what the next heartbeat says about the node's compaction.
    pub fn report(&self) -> Option<(SegmentId, CompactorState)> {
        let builds = self.builds.lock();
        Some((builds.compaction, builds.state.clone()?))
    }

    /// Carries out the orders to build, one at a time. Never returns.
    pub async fn run(self: Arc<Self>) {
        loop {
            let Some(order) = self.builds.lock().order.take() else {
                self.ordered.notified().await;
                continue;
            };
            let is_replaced = async {
                while self.builds.lock().order.is_none() {
                    self.ordered.notified().await;
                }
            };
            tokio::select! {
                biased;
                () = is_replaced => {}
                () = self.follow_compaction(&order) => {}
            }
            for (output, _) in &order.outputs {
                self.store.cancel_part(*output);
            }
        }
    }

    /// Builds the outputs and reports the result, until the watch shows that the compaction has
    /// ended.
    async fn follow_compaction(&self, order: &CompactionOrder) {
        let set_state = |state| {
            let mut builds = self.builds.lock();
            if builds.compaction == order.compaction {
                builds.state = state;
            }
        };
        let fail = |error: anyhow::Error| {
            tracing::warn!(compaction = %order.compaction, "cannot compact a range: {error:#}");
            self.counters.compactions_failed.inc();
            set_state(Some(CompactorState::Failed(format!("{error:#}"))));
        };
        // The order may have overtaken the watch.
        let deadline = self.clock.now().after_ms(self.view_timeout_ms);
        while self.repairs.view(order.compaction).await.is_none() {
            if self.clock.now() >= deadline {
                return fail(anyhow::anyhow!(
                    "metad's watch does not show the compaction"
                ));
            }
            sleep(VIEW_POLL).await;
        }
        let has_ended = async {
            let runs = |view: SegmentView| view.off_chain && !view.state.is_discarded();
            while self.repairs.view(order.compaction).await.is_some_and(runs) {
                sleep(VIEW_POLL).await;
            }
        };
        let work = async {
            let on_progress = |percent| set_state(Some(CompactorState::Running { percent }));
            match self.build(order, on_progress).await {
                Ok(built) => set_state(Some(CompactorState::Built(built))),
                Err(error) => fail(error),
            }
            std::future::pending().await
        };
        tokio::select! {
            biased;
            () = has_ended => set_state(None),
            () = work => {}
        }
    }

    /// Builds all outputs. `on_progress` gets the percentage of the work that is done.
    async fn build(
        &self,
        order: &CompactionOrder,
        on_progress: impl Fn(u8),
    ) -> Result<CompactionResult> {
        let inputs = || order.outputs.iter().flat_map(|(_, inputs)| inputs);
        let steps = 2 * inputs().count();
        let mut done = 0;
        let mut count_step = || {
            done += 1;
            on_progress((100 * done / steps) as u8);
        };
        let mut map = KeyMap::new(order.rules, hash_key);
        let mut offsets = None;
        for input in inputs() {
            let (_, start, Decision { end, .. }) = self.repairs.sealed_view(input.segment).await?;
            offsets.get_or_insert(start..end).end = end;
            map = self.map_input(input, map).await?;
            count_step();
        }
        if map.rewind() {
            for input in inputs() {
                map = self.map_input(input, map).await?;
            }
        }
        let offsets = offsets.context("the compaction has no input")?;
        let mut rewriter = blocking(move || Rewriter::new(map, offsets.start, offsets.end)).await?;
        let mut outputs = Vec::new();
        for (id, inputs) in &order.outputs {
            let written;
            let output = self.build_output(*id, inputs, rewriter, &mut count_step);
            (rewriter, written) = output.await?;
            outputs.push(written);
        }
        let clean = rewriter.clean();
        let has_new_tombstones = rewriter.has_new_tombstones();
        let awaits_marker = rewriter.awaits_marker();
        // Freeing a large map takes long.
        blocking(move || drop(rewriter)).await?;
        // The inventory must have the copies, and any corruption, before it has the result.
        self.inbox.flush().await;
        Ok(CompactionResult {
            outputs,
            clean,
            has_new_tombstones,
            awaits_marker,
        })
    }

    async fn map_input(&self, input: &CompactionInput, map: KeyMap) -> Result<KeyMap> {
        let (_, start, Decision { end, .. }) = self.repairs.sealed_view(input.segment).await?;
        if !map.needs(start..end) {
            return Ok(map);
        }
        let add = |map: &mut KeyMap, entries| Ok(map.add(entries)?);
        self.read_input(input, map, add).await
    }

    /// Writes, installs and checks one output. Returns its digest and size.
    async fn build_output(
        &self,
        id: SegmentId,
        inputs: &[CompactionInput],
        rewriter: Rewriter,
        mut count_step: impl FnMut(),
    ) -> Result<(Rewriter, (Digest, u64))> {
        let (view, start, decision) = self.repairs.sealed_view(id).await?;
        let store = Arc::clone(&self.store);
        let room = self.repairs.disk_room();
        let part = blocking(move || store.open_part(view.spec, start, decision)).await??;
        let append = move |part: &mut Part, entries: Bytes| {
            if !entries.is_empty() {
                room.check(entries.len())?;
                part.append(entries)?;
            }
            anyhow::Ok(())
        };
        let mut state = (rewriter, part);
        for input in inputs {
            let (_, start, Decision { end, .. }) = self.repairs.sealed_view(input.segment).await?;
            if !state.0.is_superseded(start..end) {
                let append = append.clone();
                let rewrite = move |(rewriter, part): &mut (Rewriter, Part), entries| {
                    append(part, rewriter.rewrite(entries)?)
                };
                state = self.read_input(input, state, rewrite).await?;
            }
            count_step();
        }
        let close = move || {
            let (mut rewriter, mut part) = state;
            append(&mut part, rewriter.cover_until(decision.end)?)?;
            let written = (part.digest(), part.bytes());
            // No successor takes its producer table from an output.
            let table = (decision.end, TableSnapshot::default());
            anyhow::Ok((rewriter, written, part.close(None, Some(table))?))
        };
        let (rewriter, written, closed) = blocking(close).await??;
        closed.install(false).await?;
        self.counters.compaction_written_bytes.inc_by(written.1);

        let log = self.store.log(id).context("its output is deleted")?;
        let check = CopyCheck::new(log).without_cache();
        check
            .run(Lane::Verifications, u64::MAX, &self.background)
            .await?;
        Ok((rewriter, written))
    }

    /// Passes all entries of `input` to `step`, and counts their bytes.
    async fn read_input<S: Send + 'static>(
        &self,
        input: &CompactionInput,
        state: S,
        step: impl Fn(&mut S, Bytes) -> Result<()> + Clone + Send + 'static,
    ) -> Result<S> {
        let read_bytes = self.counters.compaction_read_bytes.clone();
        let counted = move |state: &mut S, entries: Bytes| {
            read_bytes.inc_by(entries.len() as u64);
            step(state, entries)
        };
        self.repairs.scan(input, state, counted).await
    }
}
