//! Derives a run's plan from its seed: latencies, packet loss, faults and the topic's roll mode.
//! Every fault ends, so the cluster must always recover.

use crate::process::{ALL, Process};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// How long the load runs. It runs longer if too few rolls have happened.
pub const LOAD: Duration = Duration::from_secs(6);
/// Faults begin within this time after the first second.
const FAULTS_WITHIN_MS: u64 = 5_000;

const LONGEST_FAULT_MS: u64 = 3_000;

/// A failure to inject. The simulator undoes it when its time is up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fault {
    /// Kills a process. With `power`, its machine also loses power and may lose unsynced data.
    Kill { victim: Process, power: bool },
    /// The power of all machines is cut at once.
    Blackout,
    /// In each of the victim's directories, one operation fails after `after` successful ones: with
    /// `ENOSPC` if `full`, otherwise with `EIO`. The process is restarted when the fault ends.
    Disk {
        victim: Process,
        after: u64,
        full: bool,
    },
    /// Drops all traffic from `from` to `to`, and unless `one_way` also the traffic back.
    Cut {
        from: Process,
        to: Process,
        one_way: bool,
    },
}

/// A change of metad's members, which are named by their number. It ends when all members vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberChange {
    /// Restarts the member with an empty disk.
    Wipe(u8),
    /// Creates a topic while `stale` is down. Then runs only `stale` and the wiped `blank` for a
    /// while. The topic must still exist afterwards.
    WipeBesideStale {
        blank: u8,
        stale: u8,
    },
    /// Like `WipeBesideStale`, but `cut` loses only the content of its newest journal file.
    CutBesideStale {
        cut: u8,
        stale: u8,
    },
    /// Restarts a follower from an older image of its disk. No seed draws this, because a rollback
    /// that meets a change of the leader is not noticed.
    RollBackFollower,
    /// Adds a fourth member, which no other process has in its settings.
    Add,
    Remove(u8),
}

/// A fault with its start and end, in simulated milliseconds since the start of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimedFault {
    pub fault: Fault,
    pub from_ms: u64,
    pub until_ms: u64,
}

/// Everything that determines one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    pub seed: u64,
    pub faults: Vec<TimedFault>,
    /// What an operator does to metad's members, one change after the other.
    #[serde(default)]
    pub changes: Vec<MemberChange>,
    /// The share of datagrams that are lost, from 0 to 1.
    pub lost: f64,
    /// The share of datagrams that arrive twice, from 0 to 1.
    pub doubled: f64,
    /// The highest one-way network latency. The lowest is 1 ms.
    pub hop_max_ms: u64,
    /// The highest latency of one piece of disk work.
    pub disk_max_ms: u64,
    /// The topic's setting for when a successor is prepared: `soft`, `at-open` or `off`.
    pub anticipation: String,
}

impl Plan {
    /// Returns whether `process` may exit on its own, because this plan makes its disk fail or
    /// removes it.
    pub fn may_exit(&self, process: Process) -> bool {
        let removes = |id| self.changes.contains(&MemberChange::Remove(id));
        let is_removed = matches!(process, Process::Metad(id) if removes(id));
        is_removed
            || self.faults.iter().any(
                |planned| matches!(planned.fault, Fault::Disk { victim, .. } if victim == process),
            )
    }

    /// Derives the plan of `seed`. Each class of faults is on or off for the whole run.
    pub fn draw(seed: u64) -> Plan {
        let mut rng = StdRng::seed_from_u64(seed);
        let [kills, powers, cuts, losses, dark, disks] =
            [0.5, 0.5, 0.5, 0.4, 0.2, 0.3].map(|share| rng.random_bool(share));
        let mut faults = Vec::new();
        if kills {
            for _ in 0..rng.random_range(1..=3) {
                let fault = Fault::Kill {
                    victim: any(&mut rng),
                    power: powers && rng.random_bool(0.7),
                };
                faults.push(planned(&mut rng, fault));
            }
        }
        if cuts {
            for _ in 0..rng.random_range(1..=3) {
                let (from, to) = (any(&mut rng), any(&mut rng));
                if from != to {
                    let fault = Fault::Cut {
                        from,
                        to,
                        one_way: rng.random_bool(0.4),
                    };
                    faults.push(planned(&mut rng, fault));
                }
            }
        }
        if dark {
            faults.push(planned(&mut rng, Fault::Blackout));
        }
        if disks {
            let victim = any(&mut rng);
            let after = rng.random_range(0..40);
            if victim.has_disk() {
                let fault = Fault::Disk {
                    victim,
                    after,
                    full: rng.random_bool(0.3),
                };
                faults.push(planned(&mut rng, fault));
            }
        }
        let [lost, doubled] = match losses {
            true => std::array::from_fn(|_| rng.random_range(0.0..0.05)),
            false => [0.0; 2],
        };
        Plan {
            seed,
            faults,
            lost,
            doubled,
            hop_max_ms: of(&mut rng, [1, 2, 5, 20]),
            disk_max_ms: of(&mut rng, [0, 1, 3, 10]),
            anticipation: of(&mut rng, ["soft", "soft", "at-open", "off"]).to_owned(),
            changes: draw_changes(&mut rng),
        }
    }
}

/// Changes the members in about a third of the runs.
fn draw_changes(rng: &mut StdRng) -> Vec<MemberChange> {
    use MemberChange::{Add, CutBesideStale, Remove, Wipe, WipeBesideStale};
    let one = rng.random_range(1..=3);
    let other = (one + rng.random_range(0..2)) % 3 + 1;
    match rng.random_range(0..16) {
        0 => vec![Wipe(one), Wipe(other)],
        1 => vec![WipeBesideStale {
            blank: one,
            stale: other,
        }],
        2 => vec![Add, Remove(one), Wipe(other)],
        3 => vec![Remove(one), Add, Remove(other)],
        4 => vec![CutBesideStale {
            cut: one,
            stale: other,
        }],
        _ => Vec::new(),
    }
}

fn of<T: Copy, const N: usize>(rng: &mut StdRng, values: [T; N]) -> T {
    *values.choose(rng).expect("the list is not empty")
}

fn any(rng: &mut StdRng) -> Process {
    of(rng, ALL)
}

fn planned(rng: &mut StdRng, fault: Fault) -> TimedFault {
    let from_ms = 1_000 + rng.random_range(0..FAULTS_WITHIN_MS);
    TimedFault {
        fault,
        from_ms,
        until_ms: from_ms + rng.random_range(100..LONGEST_FAULT_MS),
    }
}
