//! The record of an injected fault, and the retries of a fault that *missed*.
//!
//! A fault misses if it comes at a harmless moment: the primary has just switched, or the disk had
//! synced everything. Such an attempt proves nothing. A fault that always misses has failed.

use super::FaultKind;

const ATTEMPTS_MAX: usize = 5;

/// When an action against the cluster happened, on the run's clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FaultTime {
    /// Just before the action, such as a kill, began.
    pub started_us: u64,
    /// When the action was known to have taken effect.
    pub effective_us: u64,
}

/// What happened in the last attempt of a fault. Times are on the run's clock; a time is `None` if
/// the event was not seen.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FaultOutcome {
    pub kind: FaultKind,
    /// The names of the processes that were hit, in order, or `all`.
    pub victims: Vec<String>,
    /// The id of the head when the fault began. `None` for faults that do not look at the head.
    pub segment: Option<u64>,
    /// When the first victim was hit; all 0 if the attempt failed before that.
    pub time: FaultTime,
    /// `time.started_us` of the first attempt.
    pub began_us: u64,
    /// Why the attempt missed, if it did. [`retry_misses`] moves the reason to `notes`.
    pub(super) missed: Option<String>,
    /// When metad first showed a recovery agent for `segment`.
    pub appointed_us: Option<u64>,
    /// When metad first showed `segment` as sealed by a recovery.
    pub decided_us: Option<u64>,
    /// When the injector saw that appends were acknowledged despite the fault.
    pub survived_us: Option<u64>,
    /// When the repaired cluster was fully healthy again.
    pub healthy_us: Option<u64>,
    /// Remarks for the report.
    pub notes: Vec<String>,
    /// Errors, timeouts and lost metadata. Any entry fails the run.
    pub failures: Vec<String>,
}

/// Repeats `attempt` until one does not miss or has a failure, and returns that attempt. Adds a
/// failure if five attempts miss.
pub(super) async fn retry_misses(mut attempt: impl AsyncFnMut() -> FaultOutcome) -> FaultOutcome {
    let mut outcome = attempt().await;
    let began_us = outcome.time.started_us;
    let mut misses = Vec::new();
    while let Some(reason) = outcome.missed.take() {
        misses.push(format!("an attempt missed: {reason}"));
        if !outcome.failures.is_empty() {
            break;
        } else if misses.len() < ATTEMPTS_MAX {
            outcome = attempt().await;
        } else {
            outcome.failures = vec![format!("all {ATTEMPTS_MAX} attempts missed")];
        }
    }
    outcome.began_us = began_us;
    outcome.notes.extend(misses);
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first `misses` attempts miss, and all have `failure`. Attempt `n` starts at time `n`.
    async fn inject(misses: u64, failure: Option<&str>) -> FaultOutcome {
        let mut outcome = FaultOutcome::default();
        outcome.failures.extend(failure.map(str::to_owned));
        let attempt = async || {
            outcome.time.started_us += 1;
            outcome.missed = (outcome.time.started_us <= misses).then(|| "no agent".into());
            outcome.clone()
        };
        retry_misses(attempt).await
    }

    #[tokio::test]
    async fn a_fault_that_missed_is_retried() {
        let outcome = inject(2, None).await;
        assert_eq!((outcome.began_us, outcome.time.started_us), (1, 3));
        assert_eq!((outcome.failures.len(), outcome.notes.len()), (0, 2));
    }

    #[tokio::test]
    async fn a_fault_that_always_misses_fails() {
        let outcome = inject(u64::MAX, None).await;
        assert_eq!((outcome.time.started_us, outcome.failures.len()), (5, 1));
    }

    #[tokio::test]
    async fn a_retry_never_hides_a_failure() {
        let outcome = inject(1, Some("not healthy")).await;
        assert_eq!(outcome.time.started_us, 1);
        assert_eq!(outcome.failures, ["not healthy"]);
    }
}
