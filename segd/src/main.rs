//! The `segd` program.

use seamlog_service::alloc::{Allocator, return_free_memory};

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

fn main() -> anyhow::Result<()> {
    return_free_memory();
    segd::program::main()
}
