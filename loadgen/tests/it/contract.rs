//! Checks that a report has every key of the JSON contract. It may have more.

use loadgen::report::contract::RunReport;
use serde_json::Value;

/// Panics with the path of the first key of `contract`, an example report in JSON, that is missing
/// or has another type. If an example array has an element, the report's array must not be empty,
/// and all its elements must match that one.
pub fn assert_keeps(contract: &str, report: &RunReport) {
    let contract = serde_json::from_str(contract).expect("the contract is JSON");
    holds_keys(&contract, &serde_json::json!(report), "report");
}

fn holds_keys(contract: &Value, found: &Value, path: &str) {
    match (contract, found) {
        (Value::Object(wanted), Value::Object(_)) => {
            for (key, value) in wanted {
                holds_keys(value, &found[key], &format!("{path}.{key}"));
            }
        }
        (Value::Array(wanted), Value::Array(found)) => {
            if let Some(wanted) = wanted.first() {
                assert!(!found.is_empty(), "{path} is empty");
                found.iter().for_each(|f| holds_keys(wanted, f, path));
            }
        }
        (Value::Number(_), Value::Number(_)) | (Value::String(_), Value::String(_)) => {}
        (wanted, found) => panic!("{path}: {found} where the contract has {wanted}"),
    }
}
