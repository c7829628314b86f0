//! Compiles `proto/seamlog.proto` with a pure-Rust compiler: no `protoc` to install.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto/seamlog.proto");
    let files = protox::compile(["seamlog.proto"], ["proto"])?;
    tonic_prost_build::configure()
        .bytes(".")
        .type_attribute("StatusResponse", "#[derive(Serialize, Deserialize)]")
        .type_attribute("NodeClock", "#[derive(Serialize, Deserialize)]")
        .type_attribute("Release", "#[derive(Serialize, Deserialize)]")
        .type_attribute("ProcessRelease", "#[derive(Serialize, Deserialize)]")
        .compile_fds(files)?;
    Ok(())
}
