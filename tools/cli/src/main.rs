//! The `seam` program. All its code is in the library, so that it is compiled only once.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> std::process::ExitCode {
    seam_cli::main()
}
