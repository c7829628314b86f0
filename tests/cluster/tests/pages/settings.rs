//! Generates `docs/reference/settings.md` from the JSON Schemas of the settings. Fails if the page
//! is stale or a setting has no doc comment.
#![allow(clippy::unwrap_used)]

use crate::schema::{Field, Kind, fields};
use schemars::JsonSchema;
use seam_wire::roll::RollRecord;
use seam_wire::topic::{AlterTopic, SettingUnit, TopicConfig};
use serde_json::Value;
use std::fs;
use std::path::Path;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

fn config_section<C: JsonSchema>(title: &str) -> String {
    let mut text = format!("\n## {title}\n\n| key | default | meaning |\n| --- | --- | --- |\n");
    for Field {
        path,
        kind,
        meaning,
    } in fields::<C>()
    {
        let (key, default) = match kind {
            Kind::Table => (format!("[{path}]"), String::new()),
            Kind::ListOfTables => (format!("[[{path}]]"), String::new()),
            Kind::Required => (path, "required".to_owned()),
            Kind::Derived(source) => (path, source),
            Kind::Optional(Value::Null) => (path, "not set".to_owned()),
            Kind::Optional(default) => (path, default.to_string()),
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
    let mut text = String::from(
        "\n## Measures of a roll\n\n\
         `Admin::roll_history` returns these fields, and `seam roll explain` draws them.\n\
         A duration is 0 if the phase did not happen or metad's leader changed meanwhile.\n\n\
         | field | meaning |\n| --- | --- |\n",
    );
    for field in fields::<RollRecord>() {
        text += &format!("| `{}` | {} |\n", field.path, field.meaning);
    }
    text
}

#[test]
fn the_settings_page_matches_the_code() {
    let mut page = include_str!("intro.txt").to_owned() + &topic_rows();
    page += &config_section::<metad::config::MetadConfig>("metad");
    page += &config_section::<segd::SegdConfig>("segd");
    page += &config_section::<router::RouterConfig>("Router");
    page += &config_section::<seamlog::ClientConfig>("Client");
    page += &roll_section();
    let path = Path::new(ROOT).join("docs/reference/settings.md");
    if std::env::var_os("UPDATE_DOCS").is_some() {
        fs::write(&path, &page).unwrap();
    }
    assert!(
        fs::read_to_string(path).unwrap() == page,
        "the settings page is stale: run `UPDATE_DOCS=1 cargo test --test pages`"
    );
}
