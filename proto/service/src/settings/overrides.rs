//! `--set KEY=VALUE`: a value on the command line that replaces the one in the settings file.

use super::{Settings, placeholders};
use anyhow::{Context, Result, bail, ensure};
use seamlog_wire::units::{parse_bytes, parse_millis};
use toml::{Table, Value};

/// One `KEY=VALUE`, such as `limits.cache_bytes=16MiB`.
#[derive(Clone, Debug)]
pub struct Override {
    /// The names of the tables and of the key, joined by dots.
    pub(super) key: String,
    text: String,
}

impl std::str::FromStr for Override {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        let usage = "write KEY=VALUE, as in limits.memory_bytes=1GiB";
        let (key, text) = text.split_once('=').context(usage)?;
        ensure!(!key.split('.').any(str::is_empty), usage);
        let key = key.to_owned();
        let text = text.to_owned();
        Ok(Override { key, text })
    }
}

impl Override {
    /// Puts the value into `given`. A key of `T` that takes text needs no quotes, even if its
    /// value looks like a number, as in `zone=1`.
    pub(super) fn apply<T: Settings>(&self, given: &mut Table) -> Result<()> {
        let value = parse_value(&self.key, &self.text)?;
        let text = Value::String(self.text.clone());
        let mut test = placeholders::<T>();
        insert(&mut test, &self.key, &text)?;
        let is_bare_text = !value.is_str() && test.try_into::<T>().is_ok();
        insert(given, &self.key, if is_bare_text { &text } else { &value })
    }
}

/// Reads `text` as a TOML value, else as a size or a time if `key` names that unit, else as text.
/// Fails for a malformed size or time.
pub fn parse_value(key: &str, text: &str) -> Result<Value> {
    Ok(match text.parse::<Value>() {
        Ok(value) => value,
        Err(_) if key.ends_with("_ms") => Value::try_from(parse_millis(text)?)?,
        Err(_) if key.contains("_bytes") => Value::try_from(parse_bytes(text)?)?,
        Err(_) => text.into(),
    })
}

/// Sets the dotted `key` in `table`, and creates the tables on its way. Fails if the way leads
/// through a list or a plain value.
pub fn insert(table: &mut Table, key: &str, value: &Value) -> Result<()> {
    let Some((name, rest)) = key.split_once('.') else {
        table.insert(key.to_owned(), value.clone());
        return Ok(());
    };
    match table.entry(name).or_insert(Table::new().into()) {
        Value::Table(inner) => insert(inner, rest, value),
        _ => bail!("cannot set {key}: {name} is not a table; set {name} as a whole"),
    }
}
