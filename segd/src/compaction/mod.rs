//! Builds the outputs of a pass of compaction: the shell around [`segd_core::compaction`].
//!
//! The node reads the inputs as a fill does, from its own disk, other holders or the bucket, and
//! in the same lane of the pace. It writes each output as a part, installs it, and reads it back.
//! metad reclaims the outputs of a pass that fails, so the node need not clean them up.

use crate::process::background::Background;
use crate::process::config::SegdLimits;
use crate::process::inbox::Inbox;
use crate::process::metrics::NodeMetrics;
use crate::repair::Fills;
use crate::store::{CopyCheck, Part, Store};
use anyhow::{Context, Result};
use bytes::Bytes;
use parking_lot::Mutex;
use seamlog_transport::clock::Clock;
use seamlog_wire::SegmentId;
use seamlog_wire::compaction::{Build, BuildInput, BuildState, Built};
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

/// How often a builder looks whether its pass has begun or ended.
const VIEW_POLL: Duration = Duration::from_millis(100);

/// Returns the first 128 bits of the key's SHA-256.
fn hash_key(key: &[u8]) -> u128 {
    let digest = ring::digest::digest(&ring::digest::SHA256, key);
    let front = digest.as_ref().first_chunk();
    u128::from_be_bytes(*front.expect("a digest has 32 bytes"))
}

/// The node's latest pass.
#[derive(Default)]
struct Builds {
    /// The id of that pass. Ids rise, so an order with a lower one is from a deposed leader.
    pass: SegmentId,
    /// The order, until [`Compactor::run`] takes it.
    order: Option<Build>,
    /// `None` once the watch has shown that the pass has ended.
    state: Option<BuildState>,
}

/// Carries out the leader's orders to compact, one at a time.
pub struct Compactor {
    /// Reads the inputs.
    fills: Arc<Fills>,
    store: Arc<Store>,
    inbox: Inbox,
    counters: Arc<NodeMetrics>,
    background: Background,
    clock: Clock,
    /// How long an order waits for the watch to show its pass.
    view_timeout_ms: u64,
    builds: Mutex<Builds>,
    /// Wakes [`Compactor::run`].
    ordered: Notify,
}

impl Compactor {
    pub fn new(
        limits: &SegdLimits,
        fills: &Arc<Fills>,
        store: &Arc<Store>,
        inbox: &Inbox,
        counters: &Arc<NodeMetrics>,
        background: &Background,
    ) -> Arc<Compactor> {
        Arc::new(Compactor {
            fills: Arc::clone(fills),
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

    /// Starts to build the pass in `order`, and abandons any earlier pass. Ignores a repeated or
    /// older order.
    pub fn order(&self, order: Build) {
        let mut builds = self.builds.lock();
        if order.pass > builds.pass {
            builds.pass = order.pass;
            builds.state = Some(BuildState::Running { percent: 0 });
            builds.order = Some(order);
            self.ordered.notify_one();
        }
    }

    /// Returns what the next heartbeat says about the node's pass.
    pub fn report(&self) -> Option<(SegmentId, BuildState)> {
        let builds = self.builds.lock();
        Some((builds.pass, builds.state.clone()?))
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
                () = self.follow_pass(&order) => {}
            }
            for (output, _) in &order.outputs {
                self.store.cancel_part(*output);
            }
        }
    }

    /// Builds the outputs and reports the result, until the watch shows that the pass has ended.
    async fn follow_pass(&self, order: &Build) {
        let set_state = |state| {
            let mut builds = self.builds.lock();
            if builds.pass == order.pass {
                builds.state = state;
            }
        };
        let fail = |error: anyhow::Error| {
            tracing::warn!(pass = %order.pass, "cannot compact a range: {error:#}");
            self.counters.builds_failed.inc();
            set_state(Some(BuildState::Failed(format!("{error:#}"))));
        };
        // The order may have overtaken the watch.
        let deadline = self.clock.now().after_ms(self.view_timeout_ms);
        while self.fills.view(order.pass).await.is_none() {
            if self.clock.now() >= deadline {
                return fail(anyhow::anyhow!("metad's watch does not show the pass"));
            }
            sleep(VIEW_POLL).await;
        }
        let has_ended = async {
            let runs = |view: SegmentView| view.off_chain && !view.state.is_discarded();
            while self.fills.view(order.pass).await.is_some_and(runs) {
                sleep(VIEW_POLL).await;
            }
        };
        let work = async {
            let on_progress = |percent| set_state(Some(BuildState::Running { percent }));
            match self.build(order, on_progress).await {
                Ok(built) => set_state(Some(BuildState::Built(built))),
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
    async fn build(&self, order: &Build, on_progress: impl Fn(u8)) -> Result<Built> {
        let inputs = || order.outputs.iter().flat_map(|(_, inputs)| inputs);
        let (steps, mut done) = (2 * inputs().count(), 0);
        let mut count_step = || {
            done += 1;
            on_progress((100 * done / steps) as u8);
        };
        let (mut map, mut offsets) = (KeyMap::new(order.rules, hash_key), None);
        for input in inputs() {
            let (_, start, Decision { end, .. }) = self.fills.sealed_view(input.segment).await?;
            offsets.get_or_insert(start..end).end = end;
            map = self.map_input(input, map).await?;
            count_step();
        }
        if map.rewind() {
            for input in inputs() {
                map = self.map_input(input, map).await?;
            }
        }
        let offsets = offsets.context("the pass has no input")?;
        let mut rewriter = blocking(move || Rewriter::new(map, offsets.start, offsets.end)).await?;
        let mut outputs = Vec::new();
        for (id, inputs) in &order.outputs {
            let written;
            let output = self.build_output(*id, inputs, rewriter, &mut count_step);
            (rewriter, written) = output.await?;
            outputs.push(written);
        }
        let (clean, has_new_tombstones) = (rewriter.clean(), rewriter.has_new_tombstones());
        let awaits_marker = rewriter.awaits_marker();
        // Freeing a large map takes long.
        blocking(move || drop(rewriter)).await?;
        // The inventory must have the copies, and any damage, before it has the result.
        self.inbox.flush().await;
        Ok(Built {
            outputs,
            clean,
            has_new_tombstones,
            awaits_marker,
        })
    }

    async fn map_input(&self, input: &BuildInput, map: KeyMap) -> Result<KeyMap> {
        let (_, start, Decision { end, .. }) = self.fills.sealed_view(input.segment).await?;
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
        inputs: &[BuildInput],
        rewriter: Rewriter,
        mut count_step: impl FnMut(),
    ) -> Result<(Rewriter, (Digest, u64))> {
        let (view, start, decision) = self.fills.sealed_view(id).await?;
        let (store, room) = (Arc::clone(&self.store), self.fills.disk_room());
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
            let (_, start, Decision { end, .. }) = self.fills.sealed_view(input.segment).await?;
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
        self.counters.build_written_bytes.inc_by(written.1);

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
        input: &BuildInput,
        state: S,
        step: impl Fn(&mut S, Bytes) -> Result<()> + Clone + Send + 'static,
    ) -> Result<S> {
        let read_bytes = self.counters.build_read_bytes.clone();
        let counted = move |state: &mut S, entries: Bytes| {
            read_bytes.inc_by(entries.len() as u64);
            step(state, entries)
        };
        self.fills.scan(input, state, counted).await
    }
}
