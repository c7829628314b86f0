//! Translates between Kafka's client quotas and the byte rates of principals (ADR 88).

use kafka_protocol::messages::describe_client_quotas_response::{EntityData, EntryData, ValueData};
use kafka_protocol::messages::{DescribeClientQuotasRequest, alter_client_quotas_request};
use seamlog_wire::access::USER_PREFIX;
use seamlog_wire::policy::{ByteRate, CertificateNames, EVERYBODY, PolicyChange, Quota};
use std::collections::{BTreeMap, BTreeSet};

const USER: &str = "user";
const KEYS: [(&str, ByteRate); 2] = [
    ("consumer_byte_rate", ByteRate::Consumer),
    ("producer_byte_rate", ByteRate::Producer),
];
// Kafka's numbers for what a filter matches.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

/// Returns those of the `quotas` that `request` selects, or why its filter is invalid.
pub fn described(
    request: &DescribeClientQuotasRequest,
    quotas: &BTreeMap<String, Quota>,
) -> Result<Vec<EntryData>, &'static str> {
    let mut types = BTreeSet::new();
    for part in &request.components {
        let kind = part.entity_type.as_str();
        if ![USER, "client-id", "ip"].contains(&kind) || !types.insert(kind) {
            return Err("name only the entity types user, client-id and ip, and each once");
        }
        if !matches!(
            (part.match_type, &part._match),
            (EXACT, Some(_)) | (DEFAULT | ANY, _)
        ) {
            return Err("match an entity by its name, as the default, or by its type");
        }
    }
    let selects = |name: Option<&str>| match &request.components[..] {
        [] => !request.strict,
        [part] if part.entity_type.as_str() == USER => match part.match_type {
            EXACT => name == part._match.as_deref(),
            DEFAULT => name.is_none(),
            _ => true,
        },
        _ => false,
    };
    Ok(Vec::from_iter(quotas.iter().filter_map(
        |(principal, quota)| {
            let name = principal
                .strip_prefix(USER_PREFIX)
                .filter(|_| principal != EVERYBODY);
            selects(name).then(|| entry(name, *quota))?
        },
    )))
}

/// Returns `None` for a quota without a byte rate.
fn entry(name: Option<&str>, mut quota: Quota) -> Option<EntryData> {
    let values = Vec::from_iter(KEYS.into_iter().filter_map(|(key, rate)| {
        let per_s = (*quota.byte_rate(rate))? as f64;
        Some(ValueData::default().with_key(key.into()).with_value(per_s))
    }));
    let entity = EntityData::default()
        .with_entity_type(USER.into())
        .with_entity_name(name.map(|it| it.to_owned().into()));
    let entry = EntryData::default().with_entity(vec![entity]);
    (!values.is_empty()).then(|| entry.with_values(values))
}

/// Returns the checked changes that `entry` asks for: at most one for each byte rate.
pub fn changes(
    entry: &alter_client_quotas_request::EntryData,
    names: CertificateNames,
) -> Result<Vec<PolicyChange>, String> {
    let principal = match &entry.entity[..] {
        [one] if one.entity_type.as_str() == USER => match one.entity_name.as_deref() {
            None => EVERYBODY.to_owned(),
            Some("*") => return Err("no user has the name *; set the default quota".to_owned()),
            Some(name) => format!("{USER_PREFIX}{name}"),
        },
        _ => return Err("a quota belongs to a principal; name only a user".to_owned()),
    };
    let mut changes = BTreeMap::new();
    for op in &entry.ops {
        let Some((key, rate)) = KEYS.into_iter().find(|it| it.0 == op.key.as_str()) else {
            // Operators remove each key that their file lacks.
            if op.remove {
                continue;
            }
            return Err(
                "set only producer_byte_rate and consumer_byte_rate; `seam quota` has the \
                        other limits"
                    .to_owned(),
            );
        };
        let per_s = (!op.remove).then_some(op.value as u64);
        if per_s.is_some_and(|whole| whole as f64 != op.value) {
            return Err(format!("give {key} a whole number above 0"));
        }
        let principal = principal.clone();
        let change = PolicyChange::SetByteRate {
            principal,
            rate,
            per_s,
        };
        change.check(names).map_err(|why| why.to_string())?;
        if changes.insert(key, change).is_some() {
            return Err(format!("{key} is named more than once"));
        }
    }
    Ok(changes.into_values().collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::messages::alter_client_quotas_request as alter;
    use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
    use seamlog_wire::policy::Policy;

    type Name = Option<&'static str>;

    fn set(kind: &'static str, name: Name, value: f64) -> Result<Vec<PolicyChange>, String> {
        let entity = alter::EntityData::default()
            .with_entity_type(kind.into())
            .with_entity_name(name.map(Into::into));
        let op = alter::OpData::default()
            .with_key(KEYS[0].0.into())
            .with_value(value);
        changes(
            &alter::EntryData::default()
                .with_entity(vec![entity])
                .with_ops(vec![op]),
            Default::default(),
        )
    }

    #[test]
    fn a_filter_finds_the_rates_that_were_set() {
        let mut policy = Policy::default();
        for (name, value) in [(None, 1.0), (Some("CN=app"), 2.0), (Some("ann"), 3.0)] {
            policy.apply(&set(USER, name, value).unwrap()[0]);
        }
        assert_eq!(policy.quota_of("User:bob").consumer_byte_rate, Some(1));
        let found = |kind: &'static str, how, name: Name| {
            let mut part = ComponentData::default().with_entity_type(kind.into());
            (part.match_type, part._match) = (how, name.map(Into::into));
            let request = DescribeClientQuotasRequest::default().with_components(vec![part]);
            let entries = described(&request, policy.quotas()).unwrap();
            Vec::from_iter(entries.iter().map(|it| it.values[0].value as u64))
        };
        assert_eq!(found(USER, ANY, None), [1, 2, 3]);
        assert_eq!(found(USER, DEFAULT, None), [1]);
        assert_eq!(found(USER, EXACT, Some("CN=app")), [2]);
        assert!(found("client-id", ANY, None).is_empty());
    }

    #[test]
    fn a_quota_that_would_not_read_back_is_refused() {
        for value in [0.0, -1.0, 1.5, 1e30, f64::NAN] {
            assert!(set(USER, None, value).is_err(), "{value}");
        }
        assert!(set("client-id", None, 1.0).is_err() && set(USER, Some("*"), 1.0).is_err());
    }
}
