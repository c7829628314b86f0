//! Replaces four functions of the C library on the simulating thread. Other threads get the real
//! system calls.
//!
//! `clock_gettime` and `getrandom` give all code, libraries included, simulated time and seeded
//! randomness. `epoll_wait` lets the simulator schedule unmodified tokio runtimes, because a
//! runtime calls it when it is idle.

#![allow(unsafe_code)] // Safe code cannot replace functions of the C library.

use seamlog_wire::mix::SplitMix64;
use std::cell::{Cell, RefCell};
use std::ffi::{c_int, c_uint, c_void};
use std::task::{Poll, Waker};

/// All clocks start at 2030-01-01, 00:00 UTC.
pub const START_S: u64 = 1_893_456_000;

thread_local! {
    /// The running process's clock, in microseconds; `None` on threads that do not simulate.
    pub static CLOCK_US: Cell<Option<u64>> = const { Cell::new(None) };
    /// The number of seconds by which the running process's wall clock is ahead.
    pub static WALL_CLOCK_AHEAD_S: Cell<i64> = const { Cell::new(0) };
    pub static RANDOM: RefCell<SplitMix64> = const { RefCell::new(SplitMix64(0)) };
    /// The task that waits in [`idle`].
    static IDLE_WAITER: Cell<Option<Waker>> = const { Cell::new(None) };
    /// The timeout with which the running runtime tried to sleep; negative for none.
    static SLEEP_MS: Cell<Option<c_int>> = const { Cell::new(None) };
}

/// Waits until no other task of the current runtime can run. Returns the milliseconds until the
/// runtime's next timer, or `None` if it has none.
pub fn idle() -> impl Future<Output = Option<u64>> {
    std::future::poll_fn(|context| match SLEEP_MS.take() {
        Some(ms) => Poll::Ready(ms.try_into().ok()),
        None => {
            IDLE_WAITER.set(Some(context.waker().clone()));
            Poll::Pending
        }
    })
}

#[unsafe(no_mangle)]
unsafe extern "C" fn epoll_wait(
    fd: c_int,
    events: *mut libc::epoll_event,
    most: c_int,
    ms: c_int,
) -> c_int {
    if CLOCK_US.get().is_none() {
        // SAFETY: the arguments are the caller's own.
        return unsafe { libc::epoll_pwait(fd, events, most, ms, std::ptr::null()) };
    }
    if ms != 0
        && let Some(waiter) = IDLE_WAITER.take()
    {
        SLEEP_MS.set(Some(ms));
        waiter.wake();
    }
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, time: *mut libc::timespec) -> c_int {
    let Some(us) = CLOCK_US.get() else {
        // SAFETY: the arguments are the caller's own.
        return unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) } as c_int;
    };
    let ahead_s = i64::from(clock == libc::CLOCK_REALTIME) * WALL_CLOCK_AHEAD_S.get();
    let tv_sec = (START_S + us / 1_000_000).saturating_add_signed(ahead_s) as _;
    let tv_nsec = (us % 1_000_000 * 1_000) as _;
    // SAFETY: the caller passes room for one `timespec`.
    unsafe { time.write(libc::timespec { tv_sec, tv_nsec }) };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, bytes: usize, flags: c_uint) -> isize {
    if CLOCK_US.get().is_none() {
        // SAFETY: the arguments are the caller's own.
        return unsafe { libc::syscall(libc::SYS_getrandom, buffer, bytes, flags) } as isize;
    }
    for index in 0..bytes {
        let byte = RANDOM.with_borrow_mut(SplitMix64::next_u64) as u8;
        // SAFETY: the caller passes room for `bytes` bytes.
        unsafe { buffer.cast::<u8>().add(index).write(byte) };
    }
    bytes as isize
}
