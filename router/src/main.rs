//! The `router` program. Its code is in the library, so that it is compiled only once.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> anyhow::Result<()> {
    router::main()
}
