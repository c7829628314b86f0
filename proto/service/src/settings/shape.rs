//! Finds all bad lines, unknown keys, wrong types and missing keys of a settings file.
//!
//! serde stops at its first error. So this module puts one key at a time into the service's
//! placeholders, which are known to be good, and asks serde about that.

use super::mistakes::Origin;
use super::{Mistakes, Settings, position};
use toml::{Table, Value};

/// A file with more lines that are not TOML is not read any further.
const MAX_BAD_LINES: usize = 20;
/// The start of serde's complaint about a key, which goes on to list the known ones.
const UNKNOWN_KEY: &str = "unknown field";

/// Among placeholders, this key stands for each name that the user chooses for a table.
pub(super) const ANY_KEY: &str = "*";

/// Returns serde's complaint, if any, about the placeholders with this table put into them.
type Test<'a> = &'a dyn Fn(Table) -> Option<String>;

/// Converts `given`, with defaults or placeholders in place of the mistakes. Returns `None`
/// if the file is too broken for that.
pub(super) fn parse<T: Settings>(mut given: Table, mistakes: &mut Mistakes) -> Option<T> {
    let placeholders = super::placeholders::<T>();
    let test = |table: Table| Some(table.try_into::<T>().err()?.message().to_owned());
    mend(&mut given, &placeholders, "", &test, mistakes);
    let settings = given.try_into::<T>();
    settings.map_err(|why| mistakes.add("", why.message())).ok()
}

/// Parses the text without the `key = value` lines that are not TOML. Gives up at any other bad
/// line, after which keys would land in the wrong table.
pub(super) fn parse_lines(mistakes: &mut Mistakes) -> Option<Table> {
    for _ in 0..MAX_BAD_LINES {
        let error = match mistakes.text.parse::<Table>() {
            Ok(table) => return Some(table),
            Err(error) => error,
        };
        let (line, _) = position(&mistakes.text, error.span().map_or(0, |span| span.start));
        let remedy = "write [table], key = 1 or key = \"text\", each key once";
        mistakes.found.push((
            Origin::Line(line),
            format!("{}; {remedy}", error.message().trim_end()),
        ));
        let mut lines = Vec::from_iter(mistakes.text.lines());
        let (key, _) = std::mem::take(lines.get_mut(line - 1)?).split_once('=')?;
        mistakes.unparsed.push(key.trim().to_owned());
        mistakes.text = lines.join("\n");
    }
    None
}

/// Reports and replaces what is wrong in the table `given`, whose keys have the prefix `at`.
fn mend(
    given: &mut Table,
    placeholders: &Table,
    at: &str,
    test: Test<'_>,
    mistakes: &mut Mistakes,
) {
    for (key, mut value) in std::mem::take(given) {
        let path = format!("{at}{key}");
        let model = placeholders.get(&key).or(placeholders.get(ANY_KEY));
        let with = |value: Value| {
            let mut table = placeholders.clone();
            table.insert(key.clone(), value);
            test(table)
        };
        if let Value::Table(inner) = &mut value {
            let model = model.and_then(Value::as_table).cloned().unwrap_or_default();
            let test = |table| with(Value::Table(table));
            if test(model.clone()).is_none() {
                mend(inner, &model, &format!("{path}."), &test, mistakes);
            }
        } else if let Value::Array(items) = &mut value
            && let Some(model) = model.and_then(|list| list.get(0)?.as_table())
        {
            let test = |table| with(Value::Array(vec![Value::Table(table)]));
            for (index, item) in items.iter_mut().filter_map(Value::as_table_mut).enumerate() {
                mend(item, model, &format!("{path}.{index}."), &test, mistakes);
            }
        }
        let kept = match with(value.clone()) {
            None => Some(value),
            Some(why) => {
                mistakes.add(&path, explain(&key, &why, model));
                if !why.starts_with(UNKNOWN_KEY) {
                    mistakes.replaced.push(path);
                }
                model.cloned()
            }
        };
        given.extend(kept.map(|value| (key, value)));
    }
    for (key, model) in placeholders {
        let mut without = placeholders.clone();
        without.remove(key);
        if !given.contains_key(key) && test(without).is_some() {
            let path = format!("{at}{key}");
            if !mistakes.unparsed.contains(key) {
                mistakes.add(
                    &path,
                    format!("it is missing; add it, as in {key} = {model}"),
                );
            }
            mistakes.replaced.push(path);
            given.insert(key.clone(), model.clone());
        }
    }
}

/// Turns serde's complaint about `key` into a sentence with a remedy.
fn explain(key: &str, why: &str, model: Option<&Value>) -> String {
    if why.starts_with(UNKNOWN_KEY) {
        let known = why.split('`').skip(3).step_by(2);
        return match known.map(|name| (difference(key, name), name)).min() {
            Some((0..=3, name)) => format!("there is no such setting; write {name}, or remove it"),
            _ => "there is no such setting here; remove it, or move it to its table".to_owned(),
        };
    }
    let remedy = match (model, why.rsplit("expected ").next().unwrap_or_default()) {
        (Some(model), _) => &format!("write it as in {key} = {model}"),
        (_, "u8" | "u16" | "u32" | "u64" | "usize") => {
            "write a whole number of that size, without quotes, sign or unit"
        }
        (_, "a boolean") => "write true or false, without quotes",
        _ => "write such a value, or remove the setting to get its default",
    };
    format!("{why}; {remedy}")
}

/// Returns the length of the longer name without the start and the end that both have in common.
fn difference(a: &str, b: &str) -> usize {
    let same = |(a, b): &(u8, u8)| a == b;
    let start = a.bytes().zip(b.bytes()).take_while(same).count();
    let end = a
        .bytes()
        .rev()
        .zip(b.bytes().rev())
        .take_while(same)
        .count();
    a.len().max(b.len()) - (start + end).min(a.len()).min(b.len())
}
