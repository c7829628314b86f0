//! Keeps a command from waiting in silence. The command names what it is doing, and a thread prints
//! that on standard error if the step takes long. The thread also prints while the command blocks.

use std::io::{IsTerminal, Write, stderr};
use std::sync::{Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

/// How long a wait goes unmentioned. With [`TICK`] it stays below a second.
pub const QUIET: Duration = Duration::from_millis(500);
/// How often a wait is looked at.
pub const TICK: Duration = Duration::from_millis(250);

static STARTED: OnceLock<Instant> = OnceLock::new();
static CURRENT: Mutex<Option<Activity>> = Mutex::new(None);
/// Wakes the thread, which sleeps while there is no activity.
static BEGUN: Condvar = Condvar::new();

struct Activity {
    text: String,
    since: Instant,
    /// When the thread prints `text` next.
    due: Instant,
}

fn current() -> MutexGuard<'static, Option<Activity>> {
    CURRENT.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the pause before the next line about something that has `lasted` so long: from 5 s to 5
/// min, so that a run of days does not flood a log.
pub fn pause_after(lasted: Duration) -> Duration {
    (lasted / 4).clamp(Duration::from_secs(5), Duration::from_secs(300))
}

/// Starts the clock and the thread. Without this call the module prints nothing.
pub fn enable() {
    if STARTED.set(Instant::now()).is_err() {
        return;
    }
    std::thread::spawn(|| {
        loop {
            drop(BEGUN.wait_while(current(), |activity| activity.is_none()));
            std::thread::sleep(TICK);
            if let Some(activity) = &mut *current()
                && activity.due <= Instant::now()
            {
                say(&activity.text);
                activity.due = Instant::now() + pause_after(activity.since.elapsed());
            }
        }
    });
}

/// Prints `text` now, with the time since the start. Ignores a closed standard error.
pub fn say(text: &str) {
    let Some(started) = STARTED.get() else { return };
    let erase = if stderr().is_terminal() {
        "\r\x1b[K"
    } else {
        ""
    };
    let line = format!("{erase}{:5.1} s  {text}\n", started.elapsed().as_secs_f64());
    let _ = stderr().write_all(line.as_bytes());
}

/// Names the present activity, such as `waiting for metad`. The thread prints it within a second,
/// and then repeats it until the next call or [`clear`].
pub fn set(text: impl Into<String>) {
    let mut current = current();
    let text = text.into();
    let since = Instant::now();
    if current.as_ref().is_none_or(|old| old.text != text) {
        // Consecutive short waits count as one long wait.
        let due = current
            .iter()
            .fold(since + QUIET, |due, old| due.min(old.due));
        *current = Some(Activity { text, since, due });
        BEGUN.notify_one();
    }
}

/// Like [`set`], for an activity that the caller has just printed itself.
pub fn repeat(text: impl Into<String>) {
    let text = text.into();
    let since = Instant::now();
    let due = since + pause_after(Duration::ZERO);
    *current() = Some(Activity { text, since, due });
    BEGUN.notify_one();
}

/// Ends the present activity.
pub fn clear() {
    *current() = None;
}
