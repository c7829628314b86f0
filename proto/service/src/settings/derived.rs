//! Fills in the defaults that depend on the certificate or the machine: `name`, `id`, `host`,
//! `zone` and `limits.memory_bytes`. Constant defaults belong to the types of the settings.

use super::{Mistakes, Settings, placeholders};
use seamlog_transport::{TlsMaterial, TlsPaths};
use std::path::Path;
use toml::{Table, Value};

/// Adds those of the keys that `T` has and `given` lacks. A key that it cannot derive stays
/// missing.
pub(super) fn fill<T: Settings>(given: &mut Table, mistakes: &mut Mistakes) {
    let placeholders = placeholders::<T>();
    read_certificate(given, mistakes);
    if !given.contains_key("name") {
        fill_name(given, &placeholders, mistakes);
    }
    if placeholders.contains_key("id") {
        fill_id(given);
    }
    if let Some(Value::Array(members)) = given.get_mut("members") {
        let members = members.iter_mut().filter_map(Value::as_table_mut);
        members.for_each(fill_id);
    }
    if placeholders.contains_key("zone") {
        let system = rustix::system::uname();
        let mut host = system.nodename().to_string_lossy().into_owned();
        // A host lies within one zone, so containers that share a `host` must share the zone too.
        if placeholders.contains_key("host")
            && let Value::String(named) = given.entry("host").or_insert(host.as_str().into())
            && !named.is_empty()
        {
            host.clone_from(named);
        }
        given.entry("zone").or_insert(Value::String(host));
    }
    if let Value::Table(limits) = given.entry("limits").or_insert(Table::new().into()) {
        let bytes = crate::cgroup::fit_memory(T::default_memory_bytes(), Path::new("/"));
        limits
            .entry("memory_bytes")
            .or_insert(Value::Integer(bytes as i64));
    }
}

fn read_certificate(given: &Table, mistakes: &mut Mistakes) {
    if let Some(tls) = given.get("tls").cloned()
        && let Ok(paths) = tls.try_into::<TlsPaths>()
    {
        let files = [&paths.ca, &paths.cert, &paths.key];
        mistakes.lacks_tls_file = files
            .iter()
            .any(|file| matches!(file.try_exists(), Ok(false)));
        mistakes.certificate = Some(TlsMaterial::load(&paths).map(|tls| tls.principal()));
    }
}

fn fill_name(given: &mut Table, placeholders: &Table, mistakes: &mut Mistakes) {
    if let Some(Ok(principal)) = &mistakes.certificate {
        given.insert("name".to_owned(), Value::String(principal.name.to_string()));
        return;
    }
    // The check of `[tls]` reports the cause. Placeholders prevent follow-up errors.
    for key in ["name", "id"] {
        if !given.contains_key(key)
            && let Some(stand_in) = placeholders.get(key)
        {
            given.insert(key.to_owned(), stand_in.clone());
            mistakes.replaced.push(key.to_owned());
        }
    }
}

/// Takes a missing `id` from the end of the table's `name`: `segd-3` gives 3.
fn fill_id(table: &mut Table) {
    let name = table.get("name").and_then(Value::as_str);
    let number = name.and_then(|name| name.rsplit_once('-')?.1.parse::<i64>().ok());
    if let Some(number) = number {
        table.entry("id").or_insert(Value::Integer(number));
    }
}
