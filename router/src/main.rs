//! The `router` program. Its code is in the library, so that it is compiled only once.

use seamlog_service::alloc::{Allocator, return_free_memory};

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

fn main() -> anyhow::Result<()> {
    return_free_memory();
    router::main()
}
