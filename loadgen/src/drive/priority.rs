//! Raises the scheduling priority of the generator's thread, so that a busy machine delays the
//! cluster and not the schedule. Without permission the thread keeps its ordinary priority.

use serde::{Deserialize, Serialize};
use std::process::Command;

/// The lowest real-time priority, which is still above all ordinary threads.
const REAL_TIME: &str = "1";
/// The nice value to use if real-time scheduling is refused.
const NICE: i32 = -15;

/// The scheduling priority that a thread obtained.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Priority {
    #[default]
    Ordinary,
    /// A negative nice value.
    Raised,
    /// `SCHED_FIFO`.
    RealTime,
}

impl Priority {
    pub fn name(self) -> &'static str {
        match self {
            Priority::Ordinary => "ordinary",
            Priority::Raised => "raised",
            Priority::RealTime => "real-time",
        }
    }
}

/// Gives the calling thread the highest priority that it is permitted, and returns which.
pub fn raise() -> Priority {
    if set_real_time().is_some() {
        return Priority::RealTime;
    }
    // On Linux this priority belongs to the calling thread, not to the process.
    match rustix::process::setpriority_process(None, NICE) {
        Ok(()) => Priority::Raised,
        Err(_) => Priority::Ordinary,
    }
}

/// Runs util-linux's `chrt`, because safe code cannot make the system call. `None` on failure.
fn set_real_time() -> Option<()> {
    // The link's target is `PID/task/TID`.
    let thread = std::fs::read_link("/proc/thread-self").ok()?;
    let mut chrt = Command::new("chrt");
    chrt.args(["--fifo", "--pid", REAL_TIME]);
    let output = chrt.arg(thread.file_name()?).output().ok()?;
    output.status.success().then_some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reported_priority_is_in_force() {
        let thread = std::thread::spawn(|| {
            let given = raise();
            let stat = std::fs::read_to_string("/proc/thread-self/stat").expect("Linux");
            // These start at field 3. The nice value is field 19, and the policy 41 (1 is FIFO).
            let (_, fields) = stat.rsplit_once(')').expect("a command name");
            let fields: Vec<&str> = fields.split_whitespace().collect();
            (given, fields[16].to_owned(), fields[38].to_owned())
        });
        let (given, nice, policy) = thread.join().expect("ran");
        match given {
            Priority::RealTime => assert_eq!(policy, "1"),
            Priority::Raised => assert_eq!((policy.as_str(), nice.as_str()), ("0", "-15")),
            Priority::Ordinary => assert_eq!(policy, "0"),
        }
    }
}
