//! Enables the same features of shared dependencies in every build of the services. It has no code.
//!
//! Cargo compiles a crate again, with all that depend on it, for each set of features. Without this
//! crate, `cargo build --release` would repeat most of the demo's build. The test suite `lint`
//! names the features that Cargo.toml lacks. The SDK does not depend on this crate.
