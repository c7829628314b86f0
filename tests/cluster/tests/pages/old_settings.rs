//! Checks the promise of the settings page that the files of release 0.2.0 still load.
#![allow(clippy::unwrap_used)]

use seamlog_service::settings::{Settings, SettingsError, load_settings};
use seamlog_transport::Role;
use seamlog_transport::pki::DevCa;
use std::fs;
use std::path::{Path, PathBuf};

const FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/pages/settings-0.2.0");

/// Writes the settings of `role` into `dir`, with the files that they name. Returns their path.
fn install(dir: &Path, role: Role) -> PathBuf {
    let program = role.as_str();
    let ca = DevCa::create(dir).unwrap();
    ca.issue(&format!("{program}-1"), role).unwrap();
    ca.issue("stolen", Role::Client).unwrap();
    ca.revoke("stolen").unwrap();
    DevCa::create(dir.join("other")).unwrap();
    fs::write(dir.join("password"), "secret").unwrap();
    let text = fs::read_to_string(format!("{FILES}/{program}.toml")).unwrap();
    let path = dir.join("settings.toml");
    fs::write(&path, text.replace("DIR", dir.to_str().unwrap())).unwrap();
    path
}

fn mistakes<T: Settings>(role: Role) -> Vec<String> {
    let dir = tempfile::tempdir().unwrap();
    match load_settings::<T>(&install(dir.path(), role)) {
        Ok(_) => Vec::new(),
        Err(SettingsError::Mistakes(all)) => all,
        Err(why) => vec![why.to_string()],
    }
}

#[test]
fn files_with_every_key_of_0_2_0_still_load() {
    let mut all = mistakes::<metad::config::MetadConfig>(Role::Metad);
    // This package does not choose metad's features, and 0.2.0 refuses [etcd] in such a build too.
    all.retain(|it| !it.ends_with(&metad::StartError::BuiltWithoutEtcd.to_string()));
    all.extend(mistakes::<segd::SegdConfig>(Role::Segd));
    all.extend(mistakes::<router::RouterConfig>(Role::Router));
    assert!(all.is_empty(), "{all:#?}");

    let dir = tempfile::tempdir().unwrap();
    seamlog::ClientConfig::load(install(dir.path(), Role::Client)).unwrap();
}

#[test]
fn a_renamed_key_keeps_its_effect() {
    let dir = tempfile::tempdir().unwrap();
    let path = install(dir.path(), Role::Metad);
    let mut file: toml::Table = fs::read_to_string(&path).unwrap().parse().unwrap();
    file.remove("etcd");
    file["timing"]["sweep_ms"] = 250.into();
    file["repair"]["fill_retry_ms"] = 750.into();
    fs::write(&path, file.to_string()).unwrap();
    let config = load_settings::<metad::config::MetadConfig>(&path).unwrap();
    assert_eq!((config.timing.tick_ms, config.repair.retry_ms), (250, 750));
}
