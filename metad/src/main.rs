//! The `metad` program: one member of the metadata service.

fn main() -> std::process::ExitCode {
    seam_alloc::return_free_memory();
    metad::main()
}
