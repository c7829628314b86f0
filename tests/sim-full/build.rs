//! Exports our `getrandom`, so that the dynamic linker prefers it to the C library's (see
//! `src/libc_hooks.rs`).

fn main() {
    println!("cargo::rustc-link-arg=-Wl,--export-dynamic-symbol=getrandom");
    println!("cargo::rerun-if-changed=build.rs");
}
