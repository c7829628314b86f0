//! Lets the relative paths in a settings file start at the file's folder.
//!
//! In release 0.1.0 they start at the working directory. They still do in every file with which
//! that release would start, or an upgraded service would not find its data.

use super::Mistakes;
use std::path::Path;
use toml::{Table, Value};

/// The keys of all services that hold a path.
const KEYS: [&str; 12] = [
    "data_dir",
    "tls.ca",
    "tls.cert",
    "tls.key",
    "tls.crl",
    "tls.client_ca",
    "etcd.ca",
    "etcd.cert",
    "etcd.key",
    "etcd.password_file",
    "kafka.tls.cert",
    "kafka.tls.key",
];

/// Puts the folder of `file` before each relative path in `given`, which holds that file's keys.
pub(super) fn anchor(given: &mut Table, file: &Path, mistakes: &mut Mistakes) {
    let folder = file.parent().unwrap_or(Path::new(""));
    if starts_at_working_directory(given, folder) {
        return;
    }
    for key in KEYS {
        if !mistakes.is_overridden(key)
            && let Some(Value::String(path)) = value_mut(given, key)
        {
            let anchored = folder.join(path.as_str());
            // Somebody may have shortened a file of 0.1.0. The service must not start empty then.
            if key == "data_dir" && has_entries(Path::new(path.as_str())) && !has_entries(&anchored)
            {
                let why = "has files in the working directory, but none beside the settings file";
                mistakes.add(key, format!("{path:?} {why}; write the absolute path"));
            }
            match anchored.to_str() {
                Some(anchored) => *path = anchored.to_owned(),
                None => mistakes.add(key, "the name of the file's folder is not UTF-8; rename it"),
            }
        }
    }
}

/// Release 0.1.0 requires `name` and `listen`, and finds no CA that lies only beside the file.
fn starts_at_working_directory(given: &Table, folder: &Path) -> bool {
    let ca = given.get("tls").and_then(|tls| tls.get("ca")?.as_str());
    let is_only_beside = ca.is_some_and(|ca| folder.join(ca).exists() && !Path::new(ca).exists());
    given.contains_key("name") && given.contains_key("listen") && !is_only_beside
}

fn value_mut<'a>(given: &'a mut Table, key: &str) -> Option<&'a mut Value> {
    match key.split_once('.') {
        Some((table, key)) => value_mut(given.get_mut(table)?.as_table_mut()?, key),
        None => given.get_mut(key),
    }
}

fn has_entries(dir: &Path) -> bool {
    dir.read_dir().is_ok_and(|mut all| all.next().is_some())
}
