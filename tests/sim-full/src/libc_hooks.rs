//! Simulates time and randomness by replacing `clock_gettime` and `getrandom` of the C library,
//! which also reaches third-party code. Threads that do not simulate get the real system calls.

#![allow(unsafe_code)] // Safe code cannot replace functions of the C library.

use seamlog_wire::mix::SplitMix64;
use std::cell::{Cell, RefCell};
use std::ffi::{c_int, c_long, c_uint, c_void};
use std::time::{Duration, Instant};

/// The wall clock at the start of a simulation: 2030-01-01, 00:00 UTC.
const WALL_START: Duration = Duration::from_secs(1_893_456_000);
/// The monotonic clock at the start. It is not zero, because programs subtract from instants.
const START: Duration = Duration::from_secs(3_600);

thread_local! {
    /// The simulated time for code outside any host; `None` on threads that do not simulate.
    static ELAPSED: Cell<Option<Duration>> = const { Cell::new(None) };
    /// The start as an `Instant`.
    static ORIGIN: Cell<Option<Instant>> = const { Cell::new(None) };
    /// Guards against recursion: reading a host's tokio clock may call `clock_gettime`.
    static IS_ASKING: Cell<bool> = const { Cell::new(false) };
    static RANDOM: RefCell<SplitMix64> = const { RefCell::new(SplitMix64(0)) };
}

/// Switches this thread to simulated time, and to random numbers derived from `seed`.
pub fn simulate(seed: u64) {
    RANDOM.set(SplitMix64(seed));
    ELAPSED.set(Some(Duration::ZERO));
    ORIGIN.set(None);
    ORIGIN.set(Some(Instant::now()));
}

/// Sets the time since the simulation's start for code outside any host. New hosts start from it.
pub fn set_elapsed(elapsed: Duration) {
    ELAPSED.set(Some(elapsed));
}

/// Returns the current host's time since the start, or `outside` if no host is running.
fn elapsed(outside: Duration) -> Duration {
    let Some(origin) = ORIGIN.get() else {
        return outside;
    };
    if IS_ASKING.get() || tokio::runtime::Handle::try_current().is_err() {
        return outside;
    }
    IS_ASKING.set(true);
    let now = tokio::time::Instant::now().into_std();
    IS_ASKING.set(false);
    now.saturating_duration_since(origin)
}

/// Replaces `clock_gettime(2)`.
///
/// # Safety
/// `time` must be valid for writing one `timespec`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, time: *mut libc::timespec) -> c_int {
    let Some(outside) = ELAPSED.get() else {
        // SAFETY: the arguments are the caller's own.
        return unsafe { libc::syscall(libc::SYS_clock_gettime, clock as c_long, time) } as c_int;
    };
    let is_wall = matches!(clock, libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE);
    let now = elapsed(outside) + if is_wall { WALL_START } else { START };
    let now = libc::timespec {
        tv_sec: now.as_secs() as libc::time_t,
        tv_nsec: c_long::from(now.subsec_nanos() as i32),
    };
    // SAFETY: promised by the caller.
    unsafe { time.write(now) };
    0
}

/// Replaces `getrandom(2)`.
///
/// # Safety
/// `buffer` must be valid for writing `bytes` bytes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn getrandom(buffer: *mut c_void, bytes: usize, flags: c_uint) -> isize {
    if ELAPSED.get().is_none() {
        // SAFETY: the arguments are the caller's own.
        return unsafe { libc::syscall(libc::SYS_getrandom, buffer, bytes, flags) } as isize;
    }
    if bytes > 0 {
        // SAFETY: promised by the caller.
        let buffer = unsafe { std::slice::from_raw_parts_mut(buffer.cast::<u8>(), bytes) };
        for chunk in buffer.chunks_mut(8) {
            let random = RANDOM.with_borrow_mut(SplitMix64::next_u64);
            chunk.copy_from_slice(&random.to_le_bytes()[..chunk.len()]);
        }
    }
    isize::try_from(bytes).unwrap_or(isize::MAX)
}
