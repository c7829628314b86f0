//! Keeps the logs of slow groups from growing to thousands of segments.
//!
//! In a cluster with a bucket (tiered storage), a group's log rolls by age, so it can gain many
//! small segments before its retention applies. A router then writes a snapshot. Once the bucket
//! has the snapshot's segment, the router deletes all older ones. The log then starts with a
//! segment that has a snapshot, so each prefix that a restore keeps can be replayed.

use super::log::GroupLog;
use crate::session::handle::Session;
use crate::state_log::STEP_LIMIT;
use router_core::Chains;
use seamlog_group::entry::GroupEntry;
use seamlog_wire::admin::request::DeleteRecords;
use seamlog_wire::mix::SplitMix64;
use seamlog_wire::topic::is_group_log;
use seamlog_wire::{Offset, RangeId, WireError};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

/// A router shortens a log at between one and two times this many segments. Each router has its own
/// number for each log, so that few of them do the same work.
const SEGMENTS: u64 = 64;
const PERIOD: Duration = Duration::from_secs(10);

/// The offsets from the state that a snapshot shows to the end of the snapshot's own record. A
/// replay needs them all.
type Snapshot = Range<Offset>;

enum Step {
    Wait,
    WriteSnapshot,
    DeleteBelow(Offset),
}

/// Shortens the logs of all groups, with the router's `own` session. Never returns.
pub async fn run(own: Session) {
    let mut snapshots = BTreeMap::new();
    let mut failing = BTreeSet::new();
    loop {
        tokio::time::sleep(PERIOD).await;
        let long = long_logs(&own.cluster.metadata.read(), &own.cluster.process.name);
        snapshots.retain(|range, _| long.contains(range));
        failing.retain(|range| long.contains(range));
        for range in long {
            if let Err(error) = shorten(&own, range, &mut snapshots).await
                && failing.insert(range)
            {
                tracing::warn!(%range, %error, "cannot shorten a group's log; trying again");
            }
        }
    }
}

fn long_logs(chains: &Chains, router: &str) -> BTreeSet<RangeId> {
    let mix = |seed: u64, more: u64| SplitMix64(seed ^ more).next_u64();
    let seed = router.bytes().map(u64::from).fold(0, mix);
    let limit = |range: RangeId| (SEGMENTS + mix(seed, range.0) % SEGMENTS) as usize;
    let logs = chains.current_topics();
    let logs = logs.filter(|it| it.config.uploads() && is_group_log(&it.name));
    let ranges = logs.filter_map(|it| it.ranges.first().copied());
    BTreeSet::from_iter(ranges.filter(|it| chains.has_segments(*it, limit(*it))))
}

fn next_step(chains: &Chains, range: RangeId, snapshot: Option<&Snapshot>) -> Step {
    let found =
        snapshot.and_then(|it| Some((it, chains.segment(chains.locate(range, it.start)?)?)));
    let Some((snapshot, segment)) = found else {
        return Step::WriteSnapshot;
    };
    let Some((start, sealed)) = segment.state.start().zip(segment.state.decision()) else {
        return Step::Wait;
    };
    if sealed.end < snapshot.end {
        Step::WriteSnapshot
    } else if segment.object.as_ref().is_some_and(|it| !it.is_bad) {
        Step::DeleteBelow(start)
    } else {
        Step::Wait
    }
}

async fn shorten(
    own: &Session,
    range: RangeId,
    snapshots: &mut BTreeMap<RangeId, Snapshot>,
) -> Result<(), WireError> {
    let metadata = &own.cluster.metadata;
    let step = next_step(&metadata.read(), range, snapshots.get(&range));
    match step {
        Step::Wait => {}
        Step::WriteSnapshot => {
            let mut log = GroupLog::open(own, own, None, range).await?;
            let at = log.state().next();
            let group = log.state().clone();
            let snapshot = GroupEntry::Snapshot { at, group };
            log.append_unfenced(vec![snapshot]).await?;
            snapshots.insert(range, at..log.state().next());
        }
        Step::DeleteBelow(start) => {
            let request = metadata.read().topic_of(range).map(|it| DeleteRecords {
                name: it.name.clone(),
                id: it.id,
                starts: vec![(0, start)],
            });
            if let Some(request) = request {
                own.call_metad(request, STEP_LIMIT).await?;
            }
            snapshots.remove(&range);
        }
    }
    Ok(())
}
