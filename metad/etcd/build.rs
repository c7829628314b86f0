//! Names the crate that brings `protoc`, so that cargo does not report it as unused. The program
//! itself is called by etcd-client's build script, through `deploy/protoc`.

use protoc_bin_vendored as _;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
}
