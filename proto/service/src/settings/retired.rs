//! The keys that an earlier release had. A service ignores a retired (removed) one, takes a renamed
//! one under its new name, and warns of both, so that its old settings still start it (ADR 83).

use super::{Settings, insert};
use toml::Table;

/// The retired keys of the tables that all services have.
const SHARED: &[&str] = &[
    "grpc.keep_alive_timeout_ms",
    "grpc.stream_window_bytes",
    "grpc.connection_window_bytes",
];

/// Iterates over all retired keys of a service.
pub fn retired_keys<T: Settings>() -> impl Iterator<Item = &'static str> {
    T::RETIRED.iter().chain(SHARED).copied()
}

/// Removes the retired keys from `given`, and returns those that it had.
pub(super) fn take<T: Settings>(given: &mut Table) -> Vec<&'static str> {
    Vec::from_iter(retired_keys::<T>().filter(|key| remove(given, key).is_some()))
}

/// Moves the values of renamed keys to their new names, and returns the renames that it has made.
pub(super) fn rename<T: Settings>(given: &mut Table) -> Vec<(&'static str, &'static str)> {
    let moves = |(old, new): &(&str, &str)| {
        remove(given, old).is_some_and(|value| insert(given, new, &value).is_ok())
    };
    Vec::from_iter(T::RENAMED.iter().copied().filter(moves))
}

fn remove(table: &mut Table, key: &str) -> Option<toml::Value> {
    match key.split_once('.') {
        Some((name, rest)) => remove(table.get_mut(name)?.as_table_mut()?, rest),
        None => table.remove(key),
    }
}
