//! Settings with which segd refuses to start.

#![allow(clippy::unwrap_used)]

use seamlog_transport::Role;
use seamlog_transport::pki::DevCa;
use segd::{SegdConfig, Server};

/// Regression: the node started, and then retried forever as if metad were down.
#[tokio::test]
async fn a_certificate_of_another_name_and_a_newer_folder_are_refused_at_the_start() {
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
    let file = dir.path().join("segd.toml");
    std::fs::write(&file, settings).unwrap();
    let why = seamlog_service::settings::load_settings::<SegdConfig>(&file)
        .unwrap_err()
        .to_string();
    assert!(why.contains("segd-1") && why.contains("segd-9"), "{why}");

    let newer = dir.path().join("newer");
    std::fs::create_dir(&newer).unwrap();
    std::fs::write(newer.join("format"), "format 99 seamlog 7.0.0\n").unwrap();
    ca.issue("segd-1", Role::Segd).unwrap();
    let config = SegdConfig {
        data_dir: newer.clone(),
        tls: ca.paths("segd-1"),
        ..config
    };
    let why = format!("{:#}", Server::start(config).await.err().unwrap());
    assert!(why.contains("start seamlog 7.0.0 or later"), "{why}");
    assert_eq!(
        newer.read_dir().unwrap().count(),
        1,
        "the folder is unchanged"
    );
}
