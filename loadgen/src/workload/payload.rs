//! Prepares the bytes that follow loadgen's header in each record's value.

use super::WorkloadError;
use crate::record::{HEADER_BYTES, RECORD_BYTES_MIN};
use bytes::Bytes;
use rand::{Rng, SeedableRng, rngs::StdRng};
use seamlog_wire::units::bytes_rough;
use serde::{Deserialize, Serialize};
use std::io::Read;
use std::path::{Path, PathBuf};

/// The default pool exceeds a batch, so compression finds no repeated payload.
const DEFAULT_POOL_BYTES: u64 = 2 << 20;
/// The payloads stay in memory for the whole run.
const POOL_BYTES_MAX: u64 = 256 << 20;

/// Where the values come from.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Payload {
    /// Each value has `bytes`. Its `random_share` is random, and zeros fill the rest.
    Generated {
        bytes: u64,
        random_share: f64,
        /// The number of different payloads. With `None`, loadgen chooses it.
        pool: Option<u32>,
    },
    /// Each line of the file follows the header of one value.
    Lines(PathBuf),
    /// The file must have `bytes`, and is each value. The header replaces its start.
    WholeFile { path: PathBuf, bytes: u64 },
}

impl Payload {
    /// Returns values of this size that do not compress.
    pub fn random(bytes: u64) -> Self {
        Payload::Generated {
            bytes,
            random_share: 1.0,
            pool: None,
        }
    }

    /// Returns at least one payload. Records take them in turn.
    pub fn load(&self) -> Result<Vec<Bytes>, WorkloadError> {
        match self {
            Payload::Generated {
                bytes,
                random_share,
                pool,
            } => generate(*bytes, *random_share, *pool),
            Payload::Lines(path) => {
                let text = read(path)?;
                let lines = text.split(|byte| *byte == b'\n');
                let lines = lines.filter(|line| !line.is_empty());
                let payloads = Vec::from_iter(lines.map(|line| text.slice_ref(line)));
                if payloads.is_empty() {
                    let problem = "the file is empty; write one payload in each line";
                    return Err(WorkloadError::File(path.clone(), problem.into()));
                }
                Ok(payloads)
            }
            Payload::WholeFile { path, bytes } => {
                let value = read(path)?;
                let found = value.len();
                if found as u64 != *bytes {
                    let problem = format!("it has {found} bytes; set messageSize to that");
                    return Err(WorkloadError::File(path.clone(), problem));
                }
                Ok(vec![value.slice(HEADER_BYTES.min(found)..)])
            }
        }
    }
}

fn generate(bytes: u64, random_share: f64, pool: Option<u32>) -> Result<Vec<Bytes>, WorkloadError> {
    let bytes = bytes.max(RECORD_BYTES_MIN as u64);
    let count = pool.map_or(DEFAULT_POOL_BYTES.div_ceil(bytes), u64::from);
    if count.saturating_mul(bytes) > POOL_BYTES_MAX {
        return Err(WorkloadError::Invalid(format!(
            "{count} payloads of {} exceed {}; lower --record-bytes or randomizedPayloadPoolSize",
            bytes_rough(bytes),
            bytes_rough(POOL_BYTES_MAX)
        )));
    }
    let mut random = StdRng::seed_from_u64(0x5ea1);
    let payload = |_| {
        let mut value = vec![0; bytes as usize];
        random.fill_bytes(&mut value[..(bytes as f64 * random_share) as usize]);
        Bytes::from(value).slice(HEADER_BYTES..)
    };
    Ok((0..count).map(payload).collect())
}

/// Reads a file, and fails if it is too large to keep in memory.
pub(super) fn read(path: &Path) -> Result<Bytes, WorkloadError> {
    let mut content = Vec::new();
    let file = std::fs::File::open(path);
    let read = file.and_then(|file| file.take(POOL_BYTES_MAX + 1).read_to_end(&mut content));
    if read.map_err(|error| WorkloadError::Read(path.to_owned(), error))? as u64 > POOL_BYTES_MAX {
        let problem = format!("it exceeds {}; pass a part", bytes_rough(POOL_BYTES_MAX));
        return Err(WorkloadError::File(path.to_owned(), problem));
    }
    Ok(content.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_values_have_their_size_and_their_share_of_zeros() {
        let payloads = generate(1000, 0.5, Some(3)).expect("a small pool");
        assert_eq!(payloads.len(), 3);
        assert_ne!(payloads[0], payloads[1]);
        let (random, zeros) = payloads[0].split_at(500 - HEADER_BYTES);
        assert_eq!(zeros, [0; 500]);
        assert!(random.iter().filter(|byte| **byte == 0).count() < 20);
        assert!(generate(1 << 20, 1.0, Some(1000)).is_err());
    }

    #[test]
    fn a_file_gives_its_lines_or_one_value_of_the_stated_size() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let path = file.path().to_owned();
        assert!(Payload::Lines(path.clone()).load().is_err());
        std::fs::write(&path, format!("one\n\n{}\n", "x".repeat(34))).expect("written");
        let lines = Payload::Lines(path.clone()).load().expect("two lines");
        assert_eq!(lines, ["one".to_owned(), "x".repeat(34)]);
        let whole = |bytes| {
            let path = path.clone();
            Payload::WholeFile { path, bytes }.load()
        };
        assert_eq!(whole(40).expect("it fits")[0].len(), 40 - HEADER_BYTES);
        assert!(whole(41).is_err_and(|error| error.to_string().contains("has 40 bytes")));
    }
}
