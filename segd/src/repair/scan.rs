//! Reads a whole sealed segment for a compaction, from the same sources as a repair: the node's own
//! disk, other holders and the bucket.

use super::Repairs;
use super::copy::RunningRepair;
use anyhow::{Result, bail};
use bytes::Bytes;
use seamlog_wire::bucket::OBJECT_SOURCE;
use seamlog_wire::compaction::CompactionInput;
use seamlog_wire::copies::{Digest, Repair};
use seamlog_wire::meta::{SegmentState, SegmentView};
use seamlog_wire::msg::Decision;
use seamlog_wire::{Offset, SegmentId};
use seamlog_work::blocking;
use segd_core::repair::{Assembly, RepairStep, source_rankings};
use std::time::Duration;
use tokio::time::sleep;

/// A reader asks silent holders this many more times before it gives up. One broken connection
/// must not cost a compaction, which cannot continue where it has stopped.
const READ_RETRIES: u32 = 3;
const RETRY_PAUSE: Duration = Duration::from_millis(100);

impl Repairs {
    /// Passes all entries of `input` to `step`, off the network's threads. Fails at the end if they
    /// do not have the input's digest.
    pub async fn scan<S: Send + 'static>(
        &self,
        input: &CompactionInput,
        mut state: S,
        step: impl Fn(&mut S, Bytes) -> Result<()> + Clone + Send + 'static,
    ) -> Result<S> {
        let segment = input.segment;
        let (view, start, decision) = self.sealed_view(segment).await?;
        let object = self.object_of(&view);
        let last = view.object.map(|_| OBJECT_SOURCE);
        let order = Repair {
            segment,
            sources: view.holders.into_iter().chain(last).collect(),
            digest: Some(input.digest),
            holes: input.holes.clone(),
        };
        let reader = RunningRepair {
            repairs: self,
            order: &order,
            spec: view.spec,
            start,
            decision,
            keeps_old: false,
            sources: self.facts(&order).await?.sources,
            object,
        };
        let rankings = source_rankings(self.me, &order, |node| self.links.is_silent(node));
        let mut assembly = Assembly::new(&order, &rankings[0], start..decision.end, Digest::EMPTY);
        let mut retries = 0;
        let mut why = String::new();
        loop {
            match assembly.step() {
                RepairStep::Read { node, offsets } => {
                    why = reader
                        .read(&mut assembly, node, offsets)
                        .await
                        .unwrap_or(why);
                }
                RepairStep::Write(entries) => {
                    retries = 0;
                    let step = step.clone();
                    state = blocking(move || step(&mut state, entries).map(|()| state)).await??;
                }
                RepairStep::Close => return Ok(state),
                RepairStep::Mismatch => bail!("a copy of {segment} has other records than metad's"),
                RepairStep::Interrupted if retries < READ_RETRIES => {
                    retries += 1;
                    sleep(RETRY_PAUSE).await;
                    assembly.retry();
                }
                RepairStep::Interrupted => bail!("it {why}"),
                RepairStep::Unreadable { .. } | RepairStep::TooManyHoles => {
                    bail!("no holder can read all of {segment}")
                }
            }
        }
    }

    /// Returns metad's latest view of the segment, if the watch has shown one.
    pub async fn view(&self, segment: SegmentId) -> Option<SegmentView> {
        let question = Repair {
            segment,
            sources: Vec::new(),
            digest: None,
            holes: Vec::new(),
        };
        self.facts(&question).await.ok()?.view
    }

    /// Returns the view and the bounds of a sealed segment. Fails if it is in another state.
    pub async fn sealed_view(&self, id: SegmentId) -> Result<(SegmentView, Offset, Decision)> {
        let view = self.view(id).await;
        match view.as_ref().map(|view| view.state.clone()).zip(view) {
            Some((SegmentState::Sealed { start, end, next }, view)) => {
                Ok((view, start, Decision { end, next }))
            }
            Some(_) | None => bail!("{id} is deleted"),
        }
    }
}
