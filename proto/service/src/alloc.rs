//! The memory allocator of segd, the router and metad. Each `main.rs` installs it, so that tests
//! and simulators that link a service keep their own.

pub use mimalloc::MiMalloc as Allocator;
use std::time::Duration;

/// Gives free memory back to the system at once. mimalloc would wait a second for it to be reused.
pub(crate) fn return_free_memory_now() {
    mimalloc::collect(true);
}

/// Starts a thread that gives free memory back to the system once a second. mimalloc does that only
/// as a side effect of other calls, so a process that falls idle would keep its peak.
///
/// Also turns transparent huge pages off. The kernel would fill the freed gaps again to make them.
pub fn return_free_memory() {
    #[cfg(target_os = "linux")]
    #[allow(unsafe_code)] // The standard library lacks this call.
    // SAFETY: the call takes only numbers. If it fails, the process merely keeps more memory.
    unsafe {
        libc::prctl(libc::PR_SET_THP_DISABLE, 1usize, 0usize, 0usize, 0usize);
    }
    std::thread::spawn(|| {
        // mimalloc ignores the call from a thread that has never allocated.
        let _allocated = std::hint::black_box(Box::new(0u8));
        loop {
            std::thread::sleep(Duration::from_secs(1));
            mimalloc::collect(false);
        }
    });
}
