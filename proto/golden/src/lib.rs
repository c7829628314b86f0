//! Compares what this build writes with golden bytes: recorded bytes that lie beside the tests.
//!
//! A test only names its types. This crate makes up values that cover all their fields and
//! variants, so none can be added or changed unnoticed. With `SEAM_RECORD=1` the tests write the
//! files. `docs/internals/formats.md` says when that is right.

mod sample;

use sample::Names;
use seamlog_wire::codec::{self, CodecError};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Ends the label of stored bytes that this build no longer writes, but must still read.
const EARLIER: &str = " (earlier)";
const BYTES_PER_LINE: usize = 48;

/// A label, whose first word names the format, and its bytes.
type Entry = (String, Vec<u8>);
type Loader = fn(&[u8]) -> Result<(), CodecError>;

/// Makes up one value of `T`, the same in every run.
pub fn sample<T: DeserializeOwned>() -> T {
    sample::all(&[]).swap_remove(0).1
}

/// Makes up values of `T` in which each variant of each enum occurs.
pub fn samples<T: DeserializeOwned>() -> Vec<T> {
    Vec::from_iter(sample::all::<T>(&[]).into_iter().map(|(_, value)| value))
}

/// Returns the bytes in `tests/golden/NAME.hex` by their labels. It serves files that a release has
/// written, and that no test records again.
pub fn frozen(name: &str) -> BTreeMap<String, Vec<u8>> {
    let text = std::fs::read_to_string(Golden::new(name).path).expect("the file is readable");
    BTreeMap::from_iter(parse(&text))
}

/// Collects the bytes for one golden file.
#[must_use = "call `check`"]
pub struct Golden {
    path: PathBuf,
    entries: Vec<Entry>,
    /// Reads each stored format, by its name.
    loaders: BTreeMap<&'static str, Loader>,
    /// The names from [`Golden::with_empty`].
    empty_fields: Names,
}

impl Golden {
    /// Starts the file `tests/golden/NAME.hex` of the crate under test.
    pub fn new(name: &str) -> Self {
        Golden {
            path: format!("tests/golden/{name}.hex").into(),
            entries: Vec::new(),
            loaders: BTreeMap::new(),
            empty_fields: &[],
        }
    }

    /// Leaves lists in fields of these names empty, because made-up elements would be invalid.
    /// Applies to the types that are added afterwards, and replaces earlier names.
    pub fn with_empty(mut self, fields: Names) -> Self {
        self.empty_fields = fields;
        self
    }

    /// Adds all variants of a stored type. `name` is one word.
    pub fn stored<T: Serialize + DeserializeOwned>(mut self, name: &'static str) -> Self {
        for (variants, value) in sample::all::<T>(self.empty_fields) {
            self = self.stored_value(name, &variants, &value);
        }
        self
    }

    /// Adds one value of the stored type `name`. `label` tells it from other values of that type.
    /// Panics if the value does not survive a round trip.
    pub fn stored_value<T: Serialize + DeserializeOwned>(
        mut self,
        name: &'static str,
        label: &str,
        value: &T,
    ) -> Self {
        let bytes = codec::store(value);
        let again = codec::load::<T>(&bytes).map(|value| codec::store(&value));
        assert_eq!(
            again.as_ref(),
            Ok(&bytes),
            "{name} {label} does not survive a round trip"
        );
        self.loaders
            .insert(name, |bytes| codec::load::<T>(bytes).map(drop));
        self.bytes(&format!("{name} {label}"), &bytes)
    }

    /// Adds all variants of a message type. `name` is one word.
    pub fn message<T: Serialize + DeserializeOwned>(mut self, name: &str) -> Self {
        for (variants, value) in sample::all::<T>(self.empty_fields) {
            self = self.bytes(&format!("{name} {variants}"), &codec::encode(&value));
        }
        self
    }

    /// Adds bytes that have a layout of their own, such as a header.
    pub fn bytes(mut self, label: &str, bytes: &[u8]) -> Self {
        self.entries
            .push((label.trim_end().to_owned(), bytes.to_vec()));
        self
    }

    /// Panics if this build cannot read some recorded stored bytes, or writes other bytes than the
    /// recorded ones. With `SEAM_RECORD` set, it rewrites the file in the second case, and keeps
    /// the old bytes of stored types for later builds to read.
    pub fn check(mut self) {
        let text = std::fs::read_to_string(&self.path).unwrap_or_default();
        let recorded = parse(&text);
        let path = self.path.display();
        for (label, bytes) in &recorded {
            let name = label.split(' ').next().unwrap_or_default();
            let Some(load) = self.loaders.get(name) else {
                continue;
            };
            if let Err(why) = load(bytes) {
                panic!("{path}: this build cannot read the stored {label}: {why}");
            }
            if !self.entries.iter().any(|(_, written)| written == bytes) {
                let label = format!("{}{EARLIER}", label.trim_end_matches(EARLIER));
                self.entries.push((label, bytes.clone()));
            }
        }
        if std::env::var_os("SEAM_RECORD").is_some() {
            std::fs::create_dir_all("tests/golden").expect("the crate's folder is writable");
            return std::fs::write(&self.path, print(&self.entries)).expect("the file is writable");
        }
        let is_changed =
            |entry: &&Entry| !recorded.contains(entry) || !self.entries.contains(entry);
        let changed = self.entries.iter().chain(&recorded).filter(is_changed);
        let labels = Vec::from_iter(changed.map(|(label, _)| label));
        assert!(
            labels.is_empty(),
            "{path}: the format changed; see docs/internals/formats.md: {labels:#?}"
        );
    }
}

/// Writes each label on a line, and its bytes in hexadecimal on indented lines below.
fn print(entries: &[Entry]) -> String {
    let mut text = String::new();
    for (label, bytes) in entries {
        text += label;
        for line in bytes.chunks(BYTES_PER_LINE) {
            text += "\n  ";
            text.extend(line.iter().map(|byte| format!("{byte:02x}")));
        }
        text += "\n";
    }
    text
}

fn parse(text: &str) -> Vec<Entry> {
    let mut entries: Vec<Entry> = Vec::new();
    for line in text.lines() {
        if let (Some(hex), Some((_, bytes))) = (line.strip_prefix("  "), entries.last_mut()) {
            let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hexadecimal digits");
            bytes.extend((0..hex.len()).step_by(2).map(byte));
        } else {
            entries.push((line.to_owned(), Vec::new()));
        }
    }
    entries
}
