//! Prints a record: its raw value, or all its fields as one line of JSON.

use super::record_json::RecordJson;
use crate::output::Out;
use anyhow::Result;
use seamlog::{ConsumeError, ConsumedRecord};

/// Prints one item of a consumer's stream and returns the number of records printed, 1 or 0. An
/// error after which the stream continues becomes a warning, but `NoCopy` only with `follow`. Any
/// other error is returned.
pub fn print(
    item: Result<ConsumedRecord, ConsumeError>,
    follow: bool,
    out: &mut Out,
) -> Result<u64> {
    match item {
        Ok(record) if out.is_json() => out.json_line(&RecordJson::from(record))?,
        Ok(record) => out.bytes_line(record.value.as_deref().unwrap_or_default())?,
        Err(error) => {
            out.flush()?;
            // Only a reader that follows waits for missing copies to return.
            let must_wait = matches!(error, ConsumeError::NoCopy { .. } | ConsumeError::Group(_));
            anyhow::ensure!(error.is_passing() && (follow || !must_wait), error);
            eprintln!("seam: {error}");
            return Ok(0);
        }
    }
    Ok(1)
}
