//! Samples the memory and file descriptors of a local cluster's processes, to find leaks. A history
//! of appends and reads cannot show those.

use std::collections::BTreeMap;
use std::fs;

/// A process leaks if its usage exceeds one and a half times its first sample by more than this.
/// The allowance covers caches that fill under load.
const ALLOWANCE: Usage = Usage {
    memory_bytes: 192 << 20,
    descriptors: 64,
};

/// The resident memory and the open file descriptors of one process.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Usage {
    memory_bytes: u64,
    descriptors: u64,
}

/// The samples of every process seen so far. A restarted process counts as a new one.
#[derive(Default)]
pub struct LeakDetector {
    /// Keyed by pid and process name, oldest sample first.
    samples: BTreeMap<(u32, String), Vec<Usage>>,
}

impl LeakDetector {
    /// Samples a process, unless it has exited. `name` is like `segd-1`.
    pub fn sample(&mut self, pid: u32, name: &str) {
        if let Some(usage) = read(pid) {
            self.add(pid, name, usage);
        }
    }

    fn add(&mut self, pid: u32, name: &str, usage: Usage) {
        let process = (pid, name.to_owned());
        self.samples.entry(process).or_default().push(usage);
    }

    /// Returns one message for each process whose last sample is far above its first.
    pub fn leaks(&self) -> Vec<String> {
        let leaks = self.samples.iter().filter_map(|((_, name), samples)| {
            let first = *samples.first()?;
            let last = *samples.last()?;
            let count = samples.len();
            let grew = |of: fn(Usage) -> u64| of(last) > of(first) * 3 / 2 + of(ALLOWANCE);
            (grew(|usage| usage.memory_bytes) || grew(|usage| usage.descriptors))
                .then(|| format!("{name} grew from {first} to {last} in {count} samples"))
        });
        leaks.collect()
    }

    /// Returns the highest values that any process had, keyed by role, such as `segd`.
    pub fn peaks(&self) -> BTreeMap<&str, Usage> {
        let mut peaks: BTreeMap<&str, Usage> = BTreeMap::new();
        for ((_, name), samples) in &self.samples {
            let role = name.split('-').next().unwrap_or_default();
            let peak = peaks.entry(role).or_default();
            for usage in samples {
                peak.memory_bytes = peak.memory_bytes.max(usage.memory_bytes);
                peak.descriptors = peak.descriptors.max(usage.descriptors);
            }
        }
        peaks
    }

    /// Counts the processes with at least two samples. Only they can show a leak.
    pub fn compared(&self) -> usize {
        self.samples.values().filter(|all| all.len() > 1).count()
    }
}

impl std::fmt::Display for Usage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mib = self.memory_bytes >> 20;
        write!(f, "{mib} MiB and {} descriptors", self.descriptors)
    }
}

/// Reads a process's usage from `/proc`. Returns `None` if the process has exited.
fn read(pid: u32) -> Option<Usage> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let (_, resident) = status.split_once("\nVmRSS:")?;
    let kib: u64 = resident.split_whitespace().next()?.parse().ok()?;
    Some(Usage {
        memory_bytes: kib << 10,
        descriptors: fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count() as u64,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usage(mib: u64, descriptors: u64) -> Usage {
        Usage {
            memory_bytes: mib << 20,
            descriptors,
        }
    }

    #[test]
    fn steady_growth_is_a_leak_and_a_filling_cache_is_not() {
        let mut detector = LeakDetector::default();
        for step in 0..10 {
            detector.add(1, "segd-1", usage(100 + 10 * step, 50));
            detector.add(2, "segd-2", usage(100, 50 + 20 * step));
            detector.add(3, "metad-1", usage(60 + 60 * step, 50));
        }
        let leaks = detector.leaks();
        assert!(
            leaks.len() == 2 && leaks[0].starts_with("segd-2") && leaks[1].starts_with("metad-1"),
            "{leaks:?}"
        );
        assert_eq!(detector.peaks()["segd"], usage(190, 230));
    }

    #[test]
    fn a_restarted_process_is_not_compared_with_its_predecessor() {
        let mut detector = LeakDetector::default();
        detector.add(1, "segd-1", usage(20, 20));
        detector.add(2, "segd-1", usage(900, 500));
        assert!(detector.leaks().is_empty() && detector.compared() == 0);
    }

    #[test]
    fn a_process_that_runs_is_read() {
        let own = read(std::process::id()).expect("we run");
        assert!(own.memory_bytes > 0 && own.descriptors > 2, "{own}");
    }
}
