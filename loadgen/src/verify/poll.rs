//! Clients that repeatedly query the range's offsets and its chain. A request may fail during a
//! fault. Such a failure is counted, but is not a violation.

use super::clients::ClientContext;
use crate::target::{Target, TargetError};
use loadgen_history::{ChainSnapshot, OffsetQuery};
use std::{sync::Arc, time::Duration};

const OFFSETS_PERIOD: Duration = Duration::from_millis(100);
const CHAIN_PERIOD: Duration = Duration::from_millis(300);
/// Each time this many snapshots were kept, the period grows by `CHAIN_PERIOD`. That saves memory.
const SNAPSHOTS_PER_SLOWDOWN: usize = 200;

/// Queries the offsets as client number `client` until polling stops, and returns the answers.
pub async fn offsets(run: Arc<ClientContext<impl Target>>, client: u32) -> Vec<OffsetQuery> {
    let mut answers = Vec::new();
    while !*run.stop_polling.borrow() {
        match offsets_once(&run, client).await {
            Ok(query) => answers.push(query),
            Err(error) => run.count_unanswered(&error),
        }
        pause(&run, OFFSETS_PERIOD).await;
    }
    answers
}

/// Queries the log start and the high watermark, as client number `client`.
pub async fn offsets_once(
    run: &ClientContext<impl Target>,
    client: u32,
) -> Result<OffsetQuery, TargetError> {
    let invoke_us = run.clock.now_us();
    let offsets = run.target.offsets(&run.settings.topic).await?;
    Ok(OffsetQuery {
        client,
        invoke_us,
        return_us: run.clock.now_us(),
        earliest: offsets.start,
        latest: offsets.end,
    })
}

/// Fetches the chain until polling stops. Returns each snapshot that differs from the previous one.
pub async fn chains(run: Arc<ClientContext<impl Target>>) -> Vec<ChainSnapshot> {
    let mut kept: Vec<ChainSnapshot> = Vec::new();
    while !*run.stop_polling.borrow() {
        match chain_once(&run).await {
            Ok(chain) if kept.last().map(|last| &last.segments) == Some(&chain.segments) => {}
            Ok(chain) => kept.push(chain),
            Err(error) => run.count_unanswered(&error),
        }
        let slowdown = 1 + (kept.len() / SNAPSHOTS_PER_SLOWDOWN) as u32;
        pause(&run, CHAIN_PERIOD * slowdown).await;
    }
    kept
}

/// Fetches the chain from metad.
pub async fn chain_once(run: &ClientContext<impl Target>) -> Result<ChainSnapshot, TargetError> {
    Ok(ChainSnapshot {
        invoke_us: run.clock.now_us(),
        segments: run.target.chain(&run.settings.topic).await?,
        return_us: run.clock.now_us(),
    })
}

/// Sleeps for `period`, or until polling stops.
async fn pause(run: &ClientContext<impl Target>, period: Duration) {
    let mut stop = run.stop_polling.subscribe();
    let _ = tokio::time::timeout(period, stop.wait_for(|stop| *stop)).await;
}
