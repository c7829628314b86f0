//! Writes the tables of the settings page that list the keys of the config files.
//!
//! The Helm chart reads their first three columns, in `deploy/chart/templates/wrong-values.yaml`.

use crate::schema::{Kind, fields};
use metad::config::MetadConfig;
use router::RouterConfig;
use seamlog_service::settings::{Settings, retired_keys};
use segd::SegdConfig;
use serde_json::Value;
use std::collections::BTreeMap;

/// The headings of the stable keys, each with its keys and tables. All other keys are unstable.
const STABLE: &[(&str, &str)] = &[
    (
        "Names, addresses and folders",
        "id name zone host data_dir journal_volume listen advertise metrics_listen [[members]] \
         members.id members.name members.addr [[metad]] metad.name metad.addr [[routers]] \
         routers.name routers.addr bucket.url",
    ),
    (
        "Certificates and access",
        "tls.ca tls.cert tls.key tls.crl tls.client_ca access.admins access.first_rules \
         access.max_age_ms",
    ),
    (
        "Logins",
        "logins [oidc] oidc.issuer oidc.audience oidc.name_claims oidc.prefix oidc.clock_skew_ms \
         oidc.ca_file oidc.keys_file [login] login.user login.password login.password_file \
         login.token login.token_file login.issuer login.client_id login.client_secret \
         login.client_secret_file login.scope login.ca_file",
    ),
    (
        "Resources and waits",
        "limits.memory_bytes limits.threads limits.repair_bytes_per_s limits.old_read_bytes_per_s \
         repair.away_ms balance bucket.keep_ms quic.max_mtu request_timeout_ms",
    ),
    (
        "The Kafka listener",
        "[kafka] kafka.listen kafka.advertise kafka.auth kafka.logins kafka.auto_create \
         kafka.replicas kafka.session_timeout_ms [kafka.tls] kafka.tls.cert kafka.tls.key \
         [kafka.listeners.NAME] kafka.listeners.NAME.listen kafka.listeners.NAME.advertise \
         kafka.listeners.NAME.auth kafka.listeners.NAME.logins [kafka.listeners.NAME.tls] \
         kafka.listeners.NAME.tls.cert kafka.listeners.NAME.tls.key",
    ),
    (
        "The log in etcd",
        "[etcd] etcd.endpoints etcd.prefix etcd.ca etcd.cert etcd.key etcd.user etcd.password_file",
    ),
];

/// A key or a table, and the programs in which it has this default and this meaning.
struct Row {
    key: String,
    programs: Vec<&'static str>,
    default: String,
    meaning: String,
}

fn rows() -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for (program, fields) in [
        ("metad", fields::<MetadConfig>()),
        ("segd", fields::<SegdConfig>()),
        ("router", fields::<RouterConfig>()),
        ("client", fields::<seamlog::ClientConfig>()),
    ] {
        for field in fields {
            let (path, meaning) = (field.path, field.meaning);
            let (key, default) = match field.kind {
                Kind::Table => (format!("[{path}]"), String::new()),
                Kind::ListOfTables => (format!("[[{path}]]"), String::new()),
                Kind::Required => (path, "required".to_owned()),
                Kind::Derived(source) => (path, source),
                Kind::Optional(Value::Null) => (path, "not set".to_owned()),
                Kind::Optional(default) => (path, default.to_string()),
            };
            let mut earlier = rows.iter_mut();
            match earlier.find(|it| it.key == key && it.default == default && it.meaning == meaning)
            {
                Some(row) => row.programs.push(program),
                None => rows.push(Row {
                    key,
                    programs: vec![program],
                    default,
                    meaning,
                }),
            }
        }
    }
    rows
}

fn table(heading: &str, rows: &[Row]) -> String {
    let mut text = format!("\n### {heading}\n\n");
    text += "| key | read by | default | meaning |\n| --- | --- | --- | --- |\n";
    for row in rows {
        let key = &row.key;
        let programs = row.programs.join(", ");
        text += &format!(
            "| `{key}` | {programs} | {} | {} |\n",
            row.default, row.meaning
        );
    }
    text
}

/// Returns the tables of the stable keys, and those of the unstable keys.
pub fn stable_and_unstable() -> (String, String) {
    let mut rest = rows();
    let mut stable = String::new();
    for (heading, keys) in STABLE {
        let mut chosen = Vec::new();
        for key in keys.split_whitespace() {
            let before = chosen.len();
            chosen.extend(rest.extract_if(.., |row| row.key == key));
            assert!(chosen.len() > before, "{key} is stable, so it must stay");
        }
        stable += &table(heading, &chosen);
    }
    rest.retain(|row| !row.key.starts_with('['));
    let shared = Vec::from_iter(rest.extract_if(.., |row| row.programs.len() > 1));
    let own = rest.chunk_by(|a, b| a.programs == b.programs);
    let own = String::from_iter(own.map(|rows| table(rows[0].programs[0], rows)));
    (stable, own + &table("Several programs", &shared))
}

/// Returns the rows of the renamed keys. Only metad has some.
pub fn renamed() -> String {
    let rows = MetadConfig::RENAMED.iter();
    String::from_iter(rows.map(|(old, new)| format!("| `{old}` | `{new}` |\n")))
}

/// Returns the rows of the retired keys.
pub fn retired() -> String {
    let mut programs = BTreeMap::<_, Vec<_>>::new();
    let metad = retired_keys::<MetadConfig>().map(|key| (key, "metad"));
    let segd = retired_keys::<SegdConfig>().map(|key| (key, "segd"));
    let router = retired_keys::<RouterConfig>().map(|key| (key, "router"));
    let live = rows();
    for (key, program) in metad.chain(segd).chain(router) {
        let is_it = |row: &Row| row.key == key && row.programs.contains(&program);
        assert!(!live.iter().any(is_it), "{program} would ignore {key}");
        programs.entry(key).or_default().push(program);
    }
    let rows = programs.iter();
    String::from_iter(rows.map(|(key, all)| format!("| `{key}` | {} |\n", all.join(", "))))
}
