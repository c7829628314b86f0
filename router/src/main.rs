//! The `router` program. Its code is in the library, so that it is compiled only once.

fn main() -> anyhow::Result<()> {
    seam_alloc::return_free_memory();
    router::main()
}
