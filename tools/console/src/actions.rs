//! Carries out the changes that a page asks for. No other handler changes the cluster.

use crate::console::Shared;
use crate::failure::Failure;
use crate::records::Position;
use axum::Json;
use axum::extract::rejection::JsonRejection;
use axum::http::StatusCode;
use seamlog::unstable::{TopicConfig, TopicOptions};
use seamlog::{Client, Record, ResetTo};
use seamlog_wire::batch::MAX_BATCH_BYTES;
use seamlog_wire::topic::SettingUnit;
use seamlog_wire::units;
use serde::Deserialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;

/// A change that a page asks for. `confirm` is the name of the topic or group, as the user has
/// typed it.
#[derive(Deserialize)]
#[serde(tag = "action", rename_all = "kebab-case")]
pub enum Action {
    /// `settings` has flags of `seam topic create`, without the dashes, and their texts.
    CreateTopic {
        topic: String,
        settings: BTreeMap<String, String>,
    },
    Write {
        topic: String,
        key: Option<String>,
        value: String,
        headers: Vec<(String, String)>,
    },
    /// Rolls all ranges if `range` is `None`.
    Roll {
        topic: String,
        range: Option<u32>,
    },
    DeleteTopic {
        topic: String,
        confirm: String,
    },
    ResetGroup {
        group: String,
        topic: String,
        to: Position,
        at: Option<u64>,
        force: bool,
        confirm: String,
    },
    DeleteGroup {
        group: String,
        force: bool,
        confirm: String,
    },
}

/// Answers with a sentence about what has happened.
pub async fn take(
    console: Shared,
    body: Result<Json<Action>, JsonRejection>,
) -> Result<String, Failure> {
    if console.options.read_only {
        let why = "this console runs with --read-only; make the change with the `seam` command";
        return Err(Failure::new(StatusCode::FORBIDDEN, why));
    }
    let Json(action) = body.map_err(|rejection| match rejection.status() {
        status @ StatusCode::PAYLOAD_TOO_LARGE => Failure::new(
            status,
            "the record is too large for the console; write it with `seam produce`",
        ),
        status => Failure::new(status, rejection.body_text()),
    })?;
    let done = Box::pin(carry_out(&console.client, action)).await?;
    console.readings.clear();
    Ok(done)
}

async fn carry_out(client: &Client, action: Action) -> Result<String, Failure> {
    let admin = client.operator();
    let groups = client.groups();
    Ok(match action {
        Action::CreateTopic { topic, settings } => {
            admin.create_topic(&topic, options_of(&settings)?).await?;
            format!("Created the topic {topic}.")
        }
        Action::Write {
            topic,
            key,
            value,
            headers,
        } => {
            let mut record = Record::new(value);
            record.key = key.map(Into::into);
            for (name, content) in headers {
                record = record.header(name, content);
            }
            // A batch of the default size cannot hold the largest record.
            let builder = client.producer(topic).max_batch_bytes(MAX_BATCH_BYTES);
            let ack = builder.build().await?.submit(record).await?;
            format!("Wrote offset {} of range {}.", ack.offset, ack.range)
        }
        Action::Roll { topic, range } => {
            let heads = admin.roll_topic(&topic, range).await?;
            format!(
                "Asked {} to roll.",
                units::count(heads.len() as u64, "head")
            )
        }
        Action::DeleteTopic { topic, confirm } => {
            require_name(&topic, &confirm)?;
            admin.delete_topic(&topic).await?;
            format!("Deleted the topic {topic}.")
        }
        Action::ResetGroup {
            group,
            topic,
            to,
            at,
            force,
            confirm,
        } => {
            require_name(&group, &confirm)?;
            let to = ResetTo(to.at(at)?);
            groups.reset(&group, &topic, to, &[], force).await?;
            format!("Reset the group {group} in {topic}.")
        }
        Action::DeleteGroup {
            group,
            force,
            confirm,
        } => {
            require_name(&group, &confirm)?;
            groups.delete(&group, force).await?;
            format!("Deleted the group {group}.")
        }
    })
}

fn require_name(name: &str, typed: &str) -> Result<(), Failure> {
    if name != typed {
        return Err(Failure::invalid(format!(
            "type {name:?} to confirm; nothing was changed"
        )));
    }
    Ok(())
}

/// Parses the settings of a new topic.
fn options_of(texts: &BTreeMap<String, String>) -> Result<TopicOptions, Failure> {
    let mut fields = Map::new();
    for (flag, text) in texts {
        let refuse = |why: &str| Failure::invalid(format!("{flag}: {why}"));
        let setting = TopicConfig::SETTINGS
            .iter()
            .find(|it| it.flag == flag.as_str());
        let setting = setting.ok_or_else(|| refuse("topics have no such setting"))?;
        let value = parse(setting.unit, text.trim()).map_err(|why| refuse(&why.to_string()))?;
        if value
            .as_u64()
            .is_some_and(|number| !setting.bounds.contains(&number))
        {
            return Err(refuse(&format!(
                "'{text}' is out of bounds. {}",
                setting.help()
            )));
        }
        fields.insert(setting.name.to_owned(), value);
    }
    TopicOptions::deserialize(&fields).map_err(Failure::invalid)
}

fn parse(unit: SettingUnit, text: &str) -> Result<Value, Box<dyn std::error::Error>> {
    Ok(match unit {
        SettingUnit::Count => match text.parse::<u64>() {
            Ok(count) => count.into(),
            Err(_) => return Err(format!("'{text}' is no whole number").into()),
        },
        SettingUnit::Bytes => units::parse_bytes(text)?.into(),
        SettingUnit::Millis => units::parse_millis(text)?.into(),
        SettingUnit::Word(_) => text.into(),
    })
}

#[test]
fn the_form_takes_what_the_flags_take() {
    let with = |flag: &str, text: &str| options_of(&[(flag.to_owned(), text.to_owned())].into());
    assert_eq!(
        with("segment-bytes", "4MiB").expect("a size").segment_bytes,
        Some(4 << 20)
    );
    assert_eq!(with("replicas", "5").expect("a count").replicas, Some(5));
    let refusal = with("ranges", "abc").expect_err("no count").text;
    assert_eq!(refusal, "ranges: 'abc' is no whole number");
    let refusal = with("ranges", "0").expect_err("too few").text;
    assert!(refusal.starts_with("ranges: '0' is out of"), "{refusal}");
    for (flag, text) in [("replicas", "300"), ("max-age", "soon"), ("colour", "red")] {
        assert!(with(flag, text).expect_err(flag).text.starts_with(flag));
    }
}
