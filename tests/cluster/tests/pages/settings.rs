//! Generates `docs/reference/settings.md`, and fails if the page is stale or a setting has no doc comment.
//!
//! The test parses a minimal config file of each program. The `Debug` output of the result names
//! every field with its real default, and the source code supplies each field's doc comment.
#![allow(clippy::unwrap_used)]

use seam_wire::roll::{Announcement, RollRecord};
use seam_wire::topic::{AlterTopic, SettingUnit, TopicConfig};
use serde::de::DeserializeOwned;
use std::fmt::Debug;
use std::fs;
use std::path::Path;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

// The parts of the minimal files: all required keys, and every optional table that is off by
// default.
const TLS: &str = "tls = { ca = '', cert = '', key = '' }";
const SERVER: &str = "name = ''\nlisten = '0.0.0.0:0'";
const STORAGE: &str = "id = 1\ndata_dir = ''";
const METRICS: &str = "metrics_listen = '0.0.0.0:0'";
const METAD: &str = "metad = [{ name = '', addr = '' }]";
const MEMBERS: &str = "members = [{ id = 1, name = '', addr = '' }]\netcd.endpoints = []";
const ROUTERS: &str = "routers = [{ name = '', addr = '' }]\ndev = {}";

/// Returns the text of the file `path`, or of all files below it in order of their names.
fn read_all(path: &Path) -> String {
    let Ok(entries) = fs::read_dir(path) else {
        return fs::read_to_string(path).unwrap();
    };
    let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths.iter().map(|path| read_all(path)).collect()
}

/// Returns the doc comment of `field` in the first struct named `owner`, as one line.
fn doc_comment(source: &str, owner: &str, field: &str) -> String {
    let (_, body) = source.split_once(&format!("struct {owner} {{")).unwrap();
    let (before, _) = body.split_once(&format!("\n    pub {field}: ")).unwrap();
    let above = before.rsplit("\n    pub ").next().unwrap().lines();
    let text: String = above
        .filter_map(|line| line.trim().strip_prefix("///"))
        .collect();
    assert!(!text.is_empty(), "{owner}::{field} needs a doc comment");
    text.trim().replace("[`", "`").replace("`]", "`")
}

/// One field of a struct, or of a struct nested in it.
struct Field {
    /// The names of the enclosing fields and of this one, joined by dots.
    path: String,
    /// The first line of the value's `Debug` output. It ends with `{` for a nested struct.
    value: String,
    /// The field's doc comment, as one line.
    meaning: String,
}

/// Lists all fields of `value`, whose types are declared in `folder` or in a shared crate.
fn fields(value: &impl Debug, folder: &str) -> Vec<Field> {
    let folders = [folder, "proto/transport/src", "metad/core/src"]
        .map(|folder| Path::new(ROOT).join(folder));
    let source = folders.map(|folder| read_all(&folder)).concat();
    let text = format!("{value:#?}")
        .replace("(\n", "(")
        .replace("[\n", "[");
    // The enclosing structs: the name of each type, and the path prefix of its fields.
    let mut open: Vec<(&str, String)> = Vec::new();
    let mut fields = Vec::new();
    for line in text.lines().map(|line| line.trim_matches([' ', ','])) {
        let mut prefix = String::new();
        if let Some((name, value)) = line.split_once(": ") {
            let (owner, outer) = open.last().unwrap();
            prefix = format!("{outer}{name}.");
            fields.push(Field {
                path: format!("{outer}{name}"),
                value: value.to_owned(),
                meaning: doc_comment(&source, owner, name),
            });
        }
        if let Some(head) = line.strip_suffix(" {") {
            open.push((head.rsplit(' ').next().unwrap(), prefix));
        } else if line == "}" {
            open.pop();
        }
    }
    fields
}

/// Returns the section for the config type `C`. `minimal` holds the parts of its minimal file.
fn config_section<C: DeserializeOwned + Debug>(
    title: &str,
    folder: &str,
    minimal: &[&str],
) -> String {
    let file: toml::Value = toml::from_str(&minimal.join("\n")).unwrap();
    let config = C::deserialize(file.clone()).unwrap();
    let mut text = format!("\n## {title}\n\n| key | default | meaning |\n| --- | --- | --- |\n");
    for Field {
        path,
        value,
        meaning,
    } in fields(&config, folder)
    {
        let mut keys = path.split('.');
        let given = keys.try_fold(&file, |table, key| table.get(0).unwrap_or(table).get(key));
        let (key, default) = match value.as_str() {
            _ if value.ends_with('{') && value.starts_with('[') => (format!("[[{path}]]"), ""),
            _ if value.ends_with('{') => (format!("[{path}]"), ""),
            _ if given.is_some() => (path, "required"),
            "None" => (path, "not set"),
            value => (path, value),
        };
        text += &format!("| `{key}` | {default} | {meaning} |\n");
    }
    text
}

fn topic_rows() -> String {
    let mut text = String::new();
    for setting in TopicConfig::SETTINGS {
        let (name, flag, default) = (setting.name, setting.flag, setting.default_text());
        let alterable = AlterTopic::SETTINGS.contains(&name);
        let alterable = if alterable { "yes" } else { "no" };
        let mut help = setting.help();
        if let SettingUnit::Word(words) = setting.unit {
            for (word, meaning) in words() {
                help += &format!("<br>`{word}`: {meaning}");
            }
        }
        text += &format!("| `{name}` | `--{flag}` | {default} | {alterable} | {help} |\n");
    }
    text
}

fn roll_section() -> String {
    let mut roll = RollRecord::default();
    roll.stats.announced = Some(Announcement::default());
    roll.recovery = Some(Default::default());
    let mut text = String::from(
        "\n## Measures of a roll\n\n\
         `Admin::roll_history` returns these fields, and `seam roll explain` draws them.\n\
         A duration is 0 if the phase did not happen or metad's leader changed meanwhile.\n\n\
         | field | meaning |\n| --- | --- |\n",
    );
    for field in fields(&roll, "proto/wire/src") {
        text += &format!("| `{}` | {} |\n", field.path, field.meaning);
    }
    text
}

#[test]
fn the_settings_page_matches_the_code() {
    let metad = [SERVER, TLS, STORAGE, MEMBERS];
    let segd = [SERVER, TLS, STORAGE, METRICS, METAD, "zone = ''"];
    let router = [SERVER, TLS, METRICS, METAD];
    let client = [TLS, METAD, ROUTERS];
    let mut page = include_str!("intro.md").to_owned() + &topic_rows();
    page += &config_section::<metad::config::MetadConfig>("metad", "metad/src", &metad);
    page += &config_section::<segd::SegdConfig>("segd", "segd/src", &segd);
    page += &config_section::<router::RouterConfig>("Router", "router/src", &router);
    page += &config_section::<seamlog::ClientConfig>("Client", "client-sdk/src", &client);
    page += &roll_section();
    let path = Path::new(ROOT).join("docs/reference/settings.md");
    if std::env::var_os("UPDATE_DOCS").is_some() {
        fs::write(&path, &page).unwrap();
    }
    let stale =
        "docs/reference/settings.md is stale: run `UPDATE_DOCS=1 cargo test -p settings-page`";
    assert!(read_all(&path) == page, "{stale}");
}
