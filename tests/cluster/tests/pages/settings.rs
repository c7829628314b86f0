//! Generates `docs/reference/settings.md` from the JSON Schemas of the settings. Fails if the page
//! is stale or a setting has no doc comment.
#![allow(clippy::unwrap_used)]

use crate::keys;
use crate::schema::fields;
use seamlog_wire::roll::RollRecord;
use seamlog_wire::topic::{AlterTopic, SettingUnit, TopicConfig};
use std::fs;
use std::path::Path;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

fn topic_rows() -> String {
    let mut text = String::new();
    for setting in TopicConfig::SETTINGS {
        let name = setting.name;
        let flag = setting.flag;
        let default = setting.default_text();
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
         metad keeps these fields for each roll, and `seam roll explain` draws them.\n\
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
    let (stable, unstable) = keys::stable_and_unstable();
    let page = include_str!("settings.txt")
        .replace("{topics}\n", &topic_rows())
        .replace("{stable}\n", &stable)
        .replace("{unstable}\n", &unstable)
        .replace("{renamed}\n", &keys::renamed())
        .replace("{retired}\n", &keys::retired())
        + &roll_section();
    let path = Path::new(ROOT).join("docs/reference/settings.md");
    if std::env::var_os("UPDATE_DOCS").is_some() {
        fs::write(&path, &page).unwrap();
    }
    assert!(
        fs::read_to_string(path).unwrap() == page,
        "the settings page is stale: run `UPDATE_DOCS=1 cargo test --test pages`"
    );
}
