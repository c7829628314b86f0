//! The `metad` program: one member of the metadata service.

use seamlog_service::alloc::{Allocator, return_free_memory};

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

fn main() -> std::process::ExitCode {
    return_free_memory();
    metad::main()
}
