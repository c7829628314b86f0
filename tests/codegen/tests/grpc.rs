//! Generates the code of `seamlog-grpc` from `seamlog.proto`, and fails if the repository's is
//! stale.

use std::fs;
use std::path::Path;

#[test]
fn the_grpc_code_matches_the_proto_file() -> Result<(), Box<dyn std::error::Error>> {
    let grpc = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../proto/grpc");
    let out = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let files = protox::compile(["seamlog.proto"], [grpc.join("proto")])?;
    tonic_prost_build::configure()
        .out_dir(out)
        .build_transport(false)
        .bytes(".")
        .type_attribute("StatusResponse", "#[derive(Serialize, Deserialize)]")
        // A router passes it on with named fields, and an earlier release knows fewer of them.
        .type_attribute("StatusResponse", "#[serde(default)]")
        .type_attribute("NodeClock", "#[derive(Serialize, Deserialize)]")
        .type_attribute("Release", "#[derive(Serialize, Deserialize)]")
        .type_attribute("ProcessRelease", "#[derive(Serialize, Deserialize)]")
        .compile_fds(files)?;
    let code = fs::read_to_string(out.join("seamlog.v1.rs"))?;
    let path = grpc.join("src/generated.rs");
    if std::env::var_os("UPDATE_CODE").is_some() {
        fs::write(&path, &code)?;
    }
    assert!(
        fs::read_to_string(path)? == code,
        "proto/grpc/src/generated.rs is stale: run `UPDATE_CODE=1 cargo test -p codegen`"
    );
    Ok(())
}
