//! The heap of a simulation's process: free lists over huge pages. A run is short and has one
//! thread, so it needs no locks and gives no memory back. Other processes use the system's heap.

#![allow(unsafe_code)] // Safe code cannot be an allocator.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// A run that needs more than this aborts.
const ARENA_BYTES: usize = 1 << 30;
/// Sizes up to this are rounded to multiples of 16, and larger ones to powers of two.
const SMALL_BYTES: usize = 1024;
const MAX_ALIGN: usize = 128;

/// The address behind the arena; 0 in a process that has none.
static END: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    /// The start of the arena's unused part; null on threads that do not simulate.
    static UNUSED: Cell<*mut u8> = const { Cell::new(null_mut()) };
    /// The first free block of each size. A free block begins with the address of the next one.
    static FREE: [Cell<*mut u8>; 128] = const { [const { Cell::new(null_mut()) }; 128] };
}

struct Heap;

#[global_allocator]
static HEAP: Heap = Heap;

/// Makes this thread allocate from a new arena. Panics if the process already has one.
pub(super) fn use_arena() {
    let access = libc::PROT_READ | libc::PROT_WRITE;
    let kind = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
    // SAFETY: a new mapping touches no existing memory.
    let start = unsafe { libc::mmap(null_mut(), ARENA_BYTES, access, kind, -1, 0) };
    assert!(
        start != libc::MAP_FAILED && END.load(Relaxed) == 0,
        "cannot map the heap"
    );
    // SAFETY: the advice changes no contents. A kernel may refuse it.
    unsafe { libc::madvise(start, ARENA_BYTES, libc::MADV_HUGEPAGE) };
    END.store(start.addr() + ARENA_BYTES, Relaxed);
    UNUSED.set(start.cast());
}

/// Returns the index in `FREE` and the size of the blocks for `layout`. The size is a multiple of
/// the layout's alignment.
fn class_of(layout: Layout) -> (usize, usize) {
    match layout.pad_to_align().size() {
        bytes @ ..=SMALL_BYTES => (bytes.div_ceil(16), bytes.next_multiple_of(16)),
        bytes => {
            let bytes = bytes.next_power_of_two();
            (SMALL_BYTES / 16 + bytes.ilog2() as usize, bytes)
        }
    }
}

// SAFETY: blocks do not overlap, and each is aligned for every layout that gets its size.
unsafe impl GlobalAlloc for Heap {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if UNUSED.get().is_null() || layout.align() > MAX_ALIGN {
            // SAFETY: the argument is the caller's own.
            return unsafe { System.alloc(layout) };
        }
        let (class, bytes) = class_of(layout);
        let block = FREE.with(|free| free[class].get());
        if !block.is_null() {
            // SAFETY: `dealloc` has written the next block's address there.
            FREE.with(|free| free[class].set(unsafe { *block.cast() }));
            return block;
        }
        let align = MAX_ALIGN.min(1 << bytes.trailing_zeros());
        let block = UNUSED.get().map_addr(|at| at.next_multiple_of(align));
        if bytes > END.load(Relaxed) - block.addr() {
            return null_mut();
        }
        UNUSED.set(block.wrapping_add(bytes));
        block
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        if END.load(Relaxed).wrapping_sub(block.addr() + 1) >= ARENA_BYTES {
            // SAFETY: a block outside the arena came from the system.
            return unsafe { System.dealloc(block, layout) };
        }
        let next = FREE.with(|free| free[class_of(layout).0].replace(block));
        // SAFETY: the caller has given up the block, which has room and alignment for an address.
        unsafe { block.cast::<*mut u8>().write(next) };
    }
}
