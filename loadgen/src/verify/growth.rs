//! What the processes of a local cluster take of the machine, looked at again and again: memory and
//! descriptors that only grow are a defect that no history shows.

use lab::Process;
use std::collections::BTreeMap;
use std::fs;

/// A process may come to hold so much more than when it was first looked at, beside half as much
/// again: caches fill with load.
const MEMORY_BYTES_MAX: u64 = 192 << 20;
const DESCRIPTORS_MAX: u64 = 64;

/// What one process held at one look.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Held {
    pub memory_bytes: u64,
    pub descriptors: u64,
}

/// One life of a process.
#[derive(Clone, Debug)]
struct Life {
    name: String,
    first: Held,
    most: Held,
    last: Held,
    looks: u32,
}

/// Every life seen so far.
#[derive(Clone, Debug, Default)]
pub struct Growth {
    /// By process id: none is used again within a run.
    lives: BTreeMap<u32, Life>,
}

impl Growth {
    /// Looks at all that run.
    pub fn look(&mut self, processes: &[Process]) {
        for process in processes {
            if let Some((pid, held)) = process
                .pid()
                .ok()
                .flatten()
                .and_then(|pid| Some((pid, read(pid)?)))
            {
                self.add(pid, &process.name, held);
            }
        }
    }

    fn add(&mut self, pid: u32, name: &str, held: Held) {
        let fresh = || Life {
            name: name.to_owned(),
            first: held,
            most: held,
            last: held,
            looks: 0,
        };
        let life = self.lives.entry(pid).or_insert_with(fresh);
        life.looks += 1;
        life.last = held;
        life.most.memory_bytes = life.most.memory_bytes.max(held.memory_bytes);
        life.most.descriptors = life.most.descriptors.max(held.descriptors);
    }

    /// Who holds much more now than at first.
    pub fn grown(&self) -> Vec<String> {
        let much = |first: u64, last: u64, max: u64| last > first + first / 2 + max;
        let grew = |life: &&Life| {
            much(
                life.first.memory_bytes,
                life.last.memory_bytes,
                MEMORY_BYTES_MAX,
            ) || much(
                life.first.descriptors,
                life.last.descriptors,
                DESCRIPTORS_MAX,
            )
        };
        let words = |life: &Life| {
            format!(
                "{} from {} to {} in {} looks",
                life.name, life.first, life.last, life.looks
            )
        };
        self.lives.values().filter(grew).map(words).collect()
    }

    /// The most that any process of each role held.
    pub fn most(&self) -> BTreeMap<String, Held> {
        let mut most: BTreeMap<String, Held> = BTreeMap::new();
        for life in self.lives.values() {
            let role = life.name.split('-').next().unwrap_or_default();
            let held = most.entry(role.to_owned()).or_default();
            held.memory_bytes = held.memory_bytes.max(life.most.memory_bytes);
            held.descriptors = held.descriptors.max(life.most.descriptors);
        }
        most
    }

    /// Lives that were looked at more than once: of the others nothing can be said.
    pub fn watched(&self) -> usize {
        self.lives.values().filter(|life| life.looks > 1).count()
    }
}

impl std::fmt::Display for Held {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} MiB and {} descriptors",
            self.memory_bytes >> 20,
            self.descriptors
        )
    }
}

/// `None`: it has ended.
fn read(pid: u32) -> Option<Held> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let resident = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kib: u64 = resident.split_whitespace().next()?.parse().ok()?;
    let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count() as u64;
    Some(Held {
        memory_bytes: kib << 10,
        descriptors,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn held(mib: u64, descriptors: u64) -> Held {
        Held {
            memory_bytes: mib << 20,
            descriptors,
        }
    }

    #[test]
    fn what_only_grows_is_named_and_what_warms_up_is_not() {
        let mut growth = Growth::default();
        for step in 0..10 {
            growth.add(1, "segd-1", held(100 + 10 * step, 50));
            growth.add(2, "segd-2", held(100, 50 + 20 * step));
            growth.add(3, "metad-1", held(60 + 60 * step, 50));
        }
        let grown = growth.grown();
        assert!(
            grown.len() == 2 && grown[0].starts_with("segd-2") && grown[1].starts_with("metad-1"),
            "{grown:?}"
        );
        assert_eq!(growth.most()["segd"], held(190, 230));
    }

    #[test]
    fn a_process_that_was_started_again_begins_anew() {
        let mut growth = Growth::default();
        growth.add(1, "segd-1", held(20, 20));
        growth.add(2, "segd-1", held(900, 500));
        assert!(growth.grown().is_empty() && growth.watched() == 0);
    }

    #[test]
    fn a_process_that_runs_is_read() {
        let own = read(std::process::id()).expect("we run");
        assert!(own.memory_bytes > 0 && own.descriptors > 2, "{own}");
    }
}
