//! Runs each simulation in a forked process. tokio and the services keep counters in statics, so a
//! second run in one process would differ from the same seed run alone.

#![allow(unsafe_code)] // The standard library has no `fork`.

use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{BufRead, BufReader, PipeWriter, Write};
use std::sync::{Once, OnceLock};

/// Enough for the services' futures, even in a debug build.
const STACK_BYTES: usize = 32 << 20;

/// The kernel ends a child after 600 s of CPU time, so that an endless loop fails its seed.
const CPU_LIMIT: libc::rlimit = libc::rlimit {
    rlim_cur: 600,
    rlim_max: 600,
};

/// The kernel also ends a child after this many seconds, because a deadlock uses no CPU time.
const TIME_LIMIT_S: u32 = 1200;

/// A simulation that takes more bytes than this fails, so that it cannot exhaust the machine.
const MEMORY_LIMIT: libc::rlimit = libc::rlimit {
    rlim_cur: 4 << 30,
    rlim_max: 4 << 30,
};

/// Runs before `main`, and keeps `anyhow` from capturing backtraces. A capture takes a lock, and a
/// child never gets it if another thread held it at the fork. Panics still print their backtraces.
#[used]
#[unsafe(link_section = ".init_array")]
static NO_CAPTURES: extern "C" fn() = {
    extern "C" fn switch_off() {
        // SAFETY: both texts end in a zero, and no other thread runs yet.
        unsafe { libc::setenv(c"RUST_LIB_BACKTRACE".as_ptr(), c"0".as_ptr(), 1) };
    }
    switch_off
};

/// Where the child writes its result, as one line of JSON. Unset in the parent.
static TO_PARENT: OnceLock<PipeWriter> = OnceLock::new();

/// Runs `work` in a child process and returns its result, or the message of its first panic.
pub fn in_child<T: Serialize + DeserializeOwned>(
    work: impl FnOnce() -> T + Send,
) -> Result<T, String> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| match TO_PARENT.get() {
            Some(pipe) => exit_with::<()>(pipe, Err(panic.to_string())),
            None => previous(panic),
        }));
    });
    // A new thread forks, so that the child starts with fresh thread-locals.
    let line = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
        let forking = thread.spawn_scoped(scope, || fork(work))?;
        forking.join().expect("the parent does not panic")
    });
    let result = serde_json::from_str(&line.expect("cannot fork a simulation"));
    result.map_err(|error| format!("the simulation died or never ended: {error}"))?
}

fn fork<T: Serialize>(work: impl FnOnce() -> T) -> std::io::Result<String> {
    let (reader, writer) = std::io::pipe()?;
    // SAFETY: the child never returns, and needs no lock that another thread may hold: the C
    // library resets the allocator's, and this thread holds that of the standard output. The child
    // captures no backtrace.
    let (_, child) = (std::io::stdout().lock(), unsafe { libc::fork() });
    match child {
        0 => {
            // SAFETY: `setrlimit` only reads the limit, and `alarm` has no preconditions.
            unsafe {
                libc::setrlimit(libc::RLIMIT_CPU, &CPU_LIMIT);
                libc::setrlimit(libc::RLIMIT_DATA, &MEMORY_LIMIT);
                libc::alarm(TIME_LIMIT_S);
            }
            exit_with(TO_PARENT.get_or_init(|| writer), Ok(work()))
        }
        -1 => return Err(std::io::Error::last_os_error()),
        _ => drop(writer),
    }
    let mut line = String::new();
    let read = BufReader::new(reader).read_line(&mut line);
    // SAFETY: `waitpid` accepts a null status.
    unsafe { libc::waitpid(child, std::ptr::null_mut(), 0) };
    read.map(|_| line)
}

fn exit_with<T: Serialize>(mut pipe: &PipeWriter, result: Result<T, String>) -> ! {
    super::libc_hooks::CLOCK_US.set(None);
    let line = serde_json::to_string(&result).unwrap_or_default() + "\n";
    let failed = pipe.write_all(line.as_bytes()).is_err();
    // SAFETY: `_exit` has no preconditions. It skips the parent's destructors.
    unsafe { libc::_exit(failed.into()) }
}

/// This can fail only with `RUST_BACKTRACE=1`, which `deploy/verify` sets.
#[test]
fn a_child_captures_no_backtrace() {
    use std::backtrace::{Backtrace, BacktraceStatus};
    let is_off = || Backtrace::capture().status() == BacktraceStatus::Disabled;
    assert_eq!(in_child(is_off), Ok(true));
}
