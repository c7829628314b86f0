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
pub fn return_free_memory() {
    std::thread::spawn(|| {
        // mimalloc ignores the call from a thread that has never allocated.
        let _allocated = std::hint::black_box(Box::new(0u8));
        loop {
            std::thread::sleep(Duration::from_secs(1));
            mimalloc::collect(false);
        }
    });
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    /// Regression: with huge pages, hostile tenants took a router with 256 MiB to 289 MiB.
    #[test]
    fn the_allocator_turns_transparent_huge_pages_off() {
        assert_eq!(mimalloc::option_get(mimalloc::sys::mi_option_allow_thp), 0);
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        assert!(!status.contains("THP_enabled:\t1"), "{status}");
    }
}
