//! Settings with which segd refuses to start.

#![allow(clippy::unwrap_used)]

use seam_transport::Role;
use seam_transport::pki::DevCa;
use segd::{SegdConfig, Server};

/// Regression: the node started, and then retried forever as if metad were down.
#[tokio::test]
async fn a_certificate_of_another_name_is_refused_at_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let ca = DevCa::create(dir.path().join("pki")).unwrap();
    ca.issue("segd-9", Role::Segd).unwrap();
    let tls = ca.paths("segd-9");
    let settings = format!(
        "id = 1\nname = \"segd-1\"\nzone = \"rack\"\n\
         listen = \"127.0.0.1:0\"\nmetrics_listen = \"127.0.0.1:0\"\n\
         data_dir = {:?}\ntls = {{ ca = {:?}, cert = {:?}, key = {:?} }}\n\
         [[metad]]\nname = \"metad-1\"\naddr = \"127.0.0.1:1\"\n",
        dir.path().join("data"),
        tls.ca,
        tls.cert,
        tls.key
    );
    let config: SegdConfig = toml::from_str(&settings).unwrap();
    let why = Server::start(config).await.err().unwrap().to_string();
    assert!(why.contains("segd-1") && why.contains("segd-9"), "{why}");
}
