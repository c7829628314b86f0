//! The `segd` program.

fn main() -> anyhow::Result<()> {
    seam_alloc::return_free_memory();
    segd::program::main()
}
