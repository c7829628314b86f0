//! The log's keys in etcd. All of them are below the configured prefix.
//!
//! Members watch `log/`, so they see commands and leader changes as one ordered stream. They read
//! the snapshot data under `image/` only when they connect and are behind.

/// Full key names and key prefixes.
#[derive(Clone, Debug)]
pub struct Keys {
    /// `log/`, the prefix that members watch.
    pub log: String,
    /// Holds the leader's name, under the leader's lease. Its creation revision is the term.
    pub leader: String,
    /// Holds the index, size and checksum of the newest snapshot.
    pub snapshot: String,
    /// Holds nothing. The leader writes it to learn when its watch has caught up.
    pub barrier: String,
    /// The prefix of the commands. The revision of a command's key is its log index.
    pub entries: String,
    /// The prefix of the snapshot data, which is stored as `image/INDEX/PART`.
    pub images: String,
}

impl Keys {
    /// Builds the names below `prefix`, whose trailing slashes are ignored.
    pub fn new(prefix: &str) -> Self {
        let key = |rest: &str| format!("{}/{rest}", prefix.trim_end_matches('/'));
        Keys {
            log: key("log/"),
            leader: key("log/leader"),
            snapshot: key("log/snapshot"),
            barrier: key("log/barrier"),
            entries: key("log/entry/"),
            images: key("image/"),
        }
    }

    /// Returns the key for proposal `number` of the leader of `term`.
    pub fn entry(&self, term: u64, number: u64) -> String {
        format!("{}{term:016x}-{number:016x}", self.entries)
    }

    /// Returns the prefix of the parts of the snapshot at `index`. Older snapshots sort before it.
    pub fn image(&self, index: u64) -> String {
        format!("{}{index:016x}/", self.images)
    }
}
