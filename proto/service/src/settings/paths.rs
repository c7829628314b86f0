//! Resolves the relative paths in a settings file against the file's folder.
//!
//! In a file with both `name` and `listen` they are relative to the working directory. That rule
//! must stay as it is, or an upgraded service would not find its data.

use super::Mistakes;
use super::shape::ANY_KEY;
use std::path::Path;
use toml::{Table, Value};

/// The keys of all services that hold a path.
const KEYS: [&str; 16] = [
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
    "kafka.listeners.*.tls.cert",
    "kafka.listeners.*.tls.key",
    "oidc.ca_file",
    "oidc.keys_file",
];

/// Puts the folder of `file` before each relative path in `given`, which holds that file's keys.
pub(super) fn anchor(given: &mut Table, file: &Path, mistakes: &mut Mistakes) {
    let folder = file.parent().unwrap_or(Path::new(""));
    let is_anchored = !starts_at_working_directory(given, folder);
    if !mistakes.is_overridden("data_dir")
        && let Some(Value::String(path)) = given.get("data_dir")
    {
        let mut used = folder.join(path);
        let mut other = Path::new(".").join(path);
        if !is_anchored {
            std::mem::swap(&mut used, &mut other);
        }
        // The service must not start on an empty folder while the other one has its data.
        if is_data_folder(&other) && !has_entries(&used) {
            let why = format!("could mean {used:?}, which is empty, or {other:?}, which has data");
            mistakes.add(
                "data_dir",
                format!("{path:?} {why}; write the absolute path"),
            );
        }
    }
    if !is_anchored {
        return;
    }
    let keys = Vec::from_iter(KEYS.into_iter().flat_map(|key| expand(given, key)));
    for key in &keys {
        if !mistakes.is_overridden(key)
            && let Some(Value::String(path)) = value_mut(given, key)
        {
            let anchored = folder.join(path.as_str());
            match anchored.to_str() {
                Some(anchored) => *path = anchored.to_owned(),
                None => mistakes.add(key, "the name of the file's folder is not UTF-8; rename it"),
            }
        }
    }
}

/// Returns `key` with each name that `given` has in place of its [`ANY_KEY`].
fn expand(given: &mut Table, key: &str) -> Vec<String> {
    let Some((table, rest)) = key.split_once(&format!(".{ANY_KEY}.")) else {
        return vec![key.to_owned()];
    };
    let named = value_mut(given, table).and_then(|it| it.as_table());
    let names = named.into_iter().flat_map(Table::keys);
    names.map(|name| format!("{table}.{name}.{rest}")).collect()
}

/// A CA that lies only beside the file shows that the paths start there.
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

fn is_data_folder(dir: &Path) -> bool {
    ["format", "format.copy"]
        .iter()
        .any(|name| dir.join(name).exists())
}

fn has_entries(dir: &Path) -> bool {
    dir.read_dir().is_ok_and(|mut all| all.next().is_some())
}
