//! Reads and writes the log's keys through one etcd endpoint.
//!
//! Every write is a transaction on the condition that the writer's term still owns the leader key.
//! So a former leader cannot write, whatever its clock says about its lease.

use super::keys::Keys;
use super::settings::{EtcdSettings, TlsFiles};
use etcd_client::{
    Certificate, Client, Compare, CompareOp, ConnectOptions, DeleteOptions, Error, GetOptions,
    Identity, KeyValue, PutOptions, TlsOptions, Txn, TxnOp, TxnOpResponse, TxnResponse,
    WatchOptions, WatchStream,
};
use seamlog_wire::codec::{self, CodecError};
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error as ThisError;

const CALL_TIMEOUT: Duration = Duration::from_secs(5);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The interval between HTTP/2 pings. etcd disconnects clients that ping more often.
const PING_INTERVAL: Duration = Duration::from_secs(5);
const PING_TIMEOUT: Duration = Duration::from_secs(2);
/// A snapshot is stored in parts of this size. By default, etcd limits a request to 1.5 MiB.
const PART_BYTES: usize = 512 << 10;
const ENTRIES_PER_READ: i64 = 1000;
const PARTS_PER_READ: i64 = 8;
/// By default, etcd limits a transaction to 128 operations.
const DELETES_PER_TXN: usize = 100;
/// The size limit of a response: enough for a full read of the largest commands.
const ANSWER_BYTES: usize = 1 << 30;

/// Why a call to etcd failed.
#[derive(Debug, ThisError)]
pub enum StoreError {
    #[error("{}", explain(.0))]
    Etcd(#[from] Error),
    #[error("etcd did not answer in time")]
    Timeout,
    /// A transaction wrote nothing because its condition was false: usually, another member leads.
    #[error("the condition of an etcd transaction was not met")]
    Rejected,
    /// The TLS file at this path is unreadable.
    #[error("cannot read {0}: {1}")]
    File(String, #[source] io::Error),
    /// The data of the snapshot at this log index has the wrong size or checksum.
    #[error(
        "the snapshot at {0} in etcd is corrupt or incomplete; if no member can read it, stop \
         them all and run `metad --force-new-cluster --from-node ADDRESS` on one"
    )]
    CorruptSnapshot(u64),
    #[error("etcd sent an unexpected response")]
    Malformed,
    #[error("cannot read the log in etcd: {0}")]
    Format(#[from] CodecError),
}

/// Returns etcd's message without connection details, and with a remedy if etcd is full.
fn explain(error: &Error) -> String {
    match error {
        Error::GRpcStatus(status) if status.message().contains("database space exceeded") => {
            status.message().to_owned()
                + "; etcd's quota is used up: compact and defragment it, disarm the alarm, and \
                   enable automatic compaction (--auto-compaction-retention=1h)"
        }
        Error::GRpcStatus(status) => status.message().to_owned(),
        other => other.to_string(),
    }
}

/// The contents of the leader key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaderKey {
    /// The revision that created the key.
    pub term: u64,
    /// The leading member's name.
    pub name: String,
    /// The id of the etcd lease that the key expires with.
    pub lease: i64,
}

impl LeaderKey {
    pub fn of(kv: &KeyValue) -> LeaderKey {
        LeaderKey {
            term: unsigned(kv.create_revision()),
            name: String::from_utf8_lossy(kv.value()).into_owned(),
            lease: kv.lease(),
        }
    }
}

/// The contents of the snapshot key, which describes the newest snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotKey {
    /// The last log index that the snapshot covers.
    pub index: u64,
    /// The size of the serialized state.
    pub bytes: u64,
    /// The checksum of the serialized state.
    crc32c: u32,
}

impl SnapshotKey {
    /// Decodes the key's value. Fails with `Format`.
    pub fn of(kv: &KeyValue) -> Result<SnapshotKey, StoreError> {
        Ok(codec::load(kv.value())?)
    }
}

/// The whole log as of one etcd revision.
pub struct LoadedLog {
    pub revision: u64,
    /// `None` if no member leads.
    pub leader: Option<LeaderKey>,
    /// The newest snapshot. `None` if none was taken yet.
    pub snapshot: Option<SnapshotKey>,
    /// The snapshot's serialized state, if it is newer than the state that the caller has.
    pub image: Option<Vec<u8>>,
    /// The commands with their keys, in log order. They may include commands that the snapshot
    /// covers or that the caller has applied.
    pub entries: Vec<KeyValue>,
}

/// Converts one of etcd's revisions or durations, which are never negative. A negative number would
/// become 0.
pub fn unsigned(number: i64) -> u64 {
    u64::try_from(number).unwrap_or_default()
}

fn signed(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

/// A connection to one etcd endpoint. Clones share it.
#[derive(Clone)]
pub struct EtcdStore {
    client: Client,
    pub keys: Arc<Keys>,
}

async fn within<T>(call: impl Future<Output = Result<T, Error>>) -> Result<T, StoreError> {
    let answer = tokio::time::timeout(CALL_TIMEOUT, call).await;
    Ok(answer.map_err(|_| StoreError::Timeout)??)
}

async fn read(path: &std::path::Path) -> Result<Vec<u8>, StoreError> {
    let contents = tokio::fs::read(path).await;
    contents.map_err(|why| StoreError::File(path.display().to_string(), why))
}

async fn tls(files: &TlsFiles) -> Result<TlsOptions, StoreError> {
    let options = TlsOptions::new().ca_certificate(Certificate::from_pem(read(&files.ca).await?));
    Ok(match &files.client {
        Some((cert, key)) => {
            options.identity(Identity::from_pem(read(cert).await?, read(key).await?))
        }
        None => options,
    })
}

impl EtcdStore {
    /// Creates a client for `endpoint`. An unreachable endpoint may fail only at the first call.
    pub async fn connect(settings: &EtcdSettings, endpoint: &str) -> Result<EtcdStore, StoreError> {
        let mut options = ConnectOptions::new()
            .with_connect_timeout(CONNECT_TIMEOUT)
            .with_keep_alive(PING_INTERVAL, PING_TIMEOUT)
            .with_require_leader(true)
            .with_auto_token_refresh(true);
        if let Some(files) = &settings.tls {
            options = options.with_tls(tls(files).await?);
        }
        if let Some((user, password)) = &settings.user {
            options = options.with_user(user, password);
        }
        let client = within(Client::connect([endpoint], Some(options))).await?;
        Ok(EtcdStore {
            client,
            keys: Arc::new(Keys::new(&settings.prefix)),
        })
    }

    /// Reads the log at the current revision. Skips the snapshot's data unless its index is above
    /// `known`, the last index that the caller has applied.
    pub async fn load(&self, known: u64) -> Result<LoadedLog, StoreError> {
        let keys = &self.keys;
        let both = [&keys.leader, &keys.snapshot].map(|key| TxnOp::get(key.as_str(), None));
        let answer = self.txn(Txn::new().and_then(both)).await?;
        let now = revision_of(&answer)?;
        let responses = answer.op_responses();
        let [TxnOpResponse::Get(leader), TxnOpResponse::Get(snapshot)] = &responses[..] else {
            return Err(StoreError::Malformed);
        };
        let leader = leader.kvs().first().map(LeaderKey::of);
        let snapshot = snapshot.kvs().first().map(SnapshotKey::of).transpose()?;
        let image = match snapshot.filter(|snapshot| snapshot.index > known) {
            Some(snapshot) => Some(self.image(snapshot, now).await?),
            None => None,
        };
        let mut entries = self.range(&keys.entries, now, ENTRIES_PER_READ).await?;
        entries.sort_by_key(KeyValue::mod_revision);
        Ok(LoadedLog {
            revision: now,
            leader,
            snapshot,
            image,
            entries,
        })
    }

    async fn image(&self, snapshot: SnapshotKey, at: u64) -> Result<Vec<u8>, StoreError> {
        let prefix = self.keys.image(snapshot.index);
        let parts = self.range(&prefix, at, PARTS_PER_READ).await?;
        let image: Vec<u8> = parts.iter().flat_map(KeyValue::value).copied().collect();
        if image.len() as u64 != snapshot.bytes || crc32c::crc32c(&image) != snapshot.crc32c {
            return Err(StoreError::CorruptSnapshot(snapshot.index));
        }
        Ok(image)
    }

    /// Reads the leader key through etcd's quorum. `None` if no member leads.
    pub async fn leader(&self) -> Result<Option<LeaderKey>, StoreError> {
        let found = within(self.client.kv_client().get(&*self.keys.leader, None)).await?;
        Ok(found.kvs().first().map(LeaderKey::of))
    }

    /// Reads all keys with `prefix` at revision `at`, with `page` keys in each request.
    async fn range(&self, prefix: &str, at: u64, page: i64) -> Result<Vec<KeyValue>, StoreError> {
        let mut found = Vec::new();
        let mut from = prefix.as_bytes().to_vec();
        let end = after(prefix);
        loop {
            let options = GetOptions::new()
                .with_range(end.clone())
                .with_revision(signed(at))
                .with_limit(page)
                .with_serializable();
            let mut kv = self.client.kv_client();
            kv = kv.max_decoding_message_size(ANSWER_BYTES);
            let mut page = within(kv.get(from, Some(options))).await?;
            let more = page.more();
            found.append(&mut page.take_kvs());
            let Some(last) = found.last().filter(|_| more) else {
                return Ok(found);
            };
            from = [last.key(), b"\0"].concat();
        }
    }

    /// Watches all changes below `log/` that come after `revision`.
    pub async fn watch(&self, revision: u64) -> Result<WatchStream, StoreError> {
        let options = WatchOptions::new()
            .with_prefix()
            .with_start_revision(signed(revision + 1))
            .with_fragment();
        let mut watch = self.client.watch_client();
        watch = watch.max_decoding_message_size(ANSWER_BYTES);
        within(watch.watch(&*self.keys.log, Some(options))).await
    }

    async fn txn(&self, txn: Txn) -> Result<TxnResponse, StoreError> {
        let answer = within(self.client.kv_client().txn(txn)).await?;
        if !answer.succeeded() {
            return Err(StoreError::Rejected);
        }
        Ok(answer)
    }

    /// Returns the condition that the leader key is that of `term`. Term 0 means that nobody leads.
    fn term_is(&self, term: u64) -> Compare {
        Compare::create_revision(&*self.keys.leader, CompareOp::Equal, signed(term))
    }

    /// Runs `operations` if the leader key is that of `term`, and returns their revision.
    async fn in_term(&self, term: u64, operations: Vec<TxnOp>) -> Result<u64, StoreError> {
        let txn = Txn::new().when([self.term_is(term)]).and_then(operations);
        revision_of(&self.txn(txn).await?)
    }

    /// Writes a key as the leader of `term`, and returns the revision of the write. Fails with
    /// `Rejected` if that term has ended.
    pub async fn put(&self, term: u64, key: &str, value: &[u8]) -> Result<u64, StoreError> {
        self.in_term(term, vec![TxnOp::put(key, value, None)]).await
    }

    /// Creates a lease. Returns its id and its duration, which may be longer than requested. Only
    /// the whole seconds of `wanted` count.
    pub async fn grant_lease(&self, wanted: Duration) -> Result<(i64, Duration), StoreError> {
        let seconds = signed(wanted.as_secs());
        let lease = within(self.client.lease_client().grant(seconds, None)).await?;
        Ok((lease.id(), Duration::from_secs(unsigned(lease.ttl()))))
    }

    /// Renews a lease. Returns false if the lease has expired.
    pub async fn renew(&self, lease: i64) -> Result<bool, StoreError> {
        match within(self.client.lease_client().keep_alive(lease)).await {
            Ok(_) => Ok(true),
            Err(StoreError::Etcd(Error::LeaseKeepAliveError(_))) => Ok(false),
            Err(why) => Err(why),
        }
    }

    /// Revokes a lease, which deletes a leader key that uses it. A failure is only logged.
    pub async fn revoke(&self, lease: i64) {
        if let Err(why) = within(self.client.lease_client().revoke(lease)).await {
            tracing::debug!(%why, "cannot revoke an etcd lease; it will expire");
        }
    }

    /// Creates the leader key for member `name`, to expire with `lease`, and returns the new term.
    /// Fails with `Rejected` if a member leads already.
    pub async fn claim(&self, name: &str, lease: i64) -> Result<u64, StoreError> {
        let options = PutOptions::new().with_lease(lease);
        let create = TxnOp::put(&*self.keys.leader, name, Some(options));
        self.in_term(0, vec![create]).await
    }

    /// Stores `image`, the state at `index`, as the newest snapshot. Then deletes older snapshots
    /// and the entry keys in `covered`. If this fails midway, the next snapshot cleans up. Fails
    /// with `Rejected` if `term` has ended or `image` is empty.
    pub async fn save(
        &self,
        term: u64,
        index: u64,
        image: &[u8],
        covered: &[Vec<u8>],
    ) -> Result<(), StoreError> {
        let prefix = self.keys.image(index);
        let part_key = |part: usize| format!("{prefix}{part:08x}");
        for (part, bytes) in image.chunks(PART_BYTES).enumerate() {
            self.put(term, &part_key(part), bytes).await?;
        }
        let snapshot = SnapshotKey {
            index,
            bytes: image.len() as u64,
            crc32c: crc32c::crc32c(image),
        };
        let value = codec::store(&snapshot);
        let delete = |from, to| TxnOp::delete(from, Some(DeleteOptions::new().with_range(to)));
        let operations = [
            TxnOp::put(&*self.keys.snapshot, value, None),
            delete(self.keys.images.clone(), prefix.clone().into_bytes()),
            // Another version of metad may have left more parts for the same index.
            delete(part_key(image.len().div_ceil(PART_BYTES)), after(&prefix)),
        ];
        // An etcd member whose disk hung may forward this after a later snapshot deleted the parts.
        let parts_exist = Compare::create_revision(part_key(0), CompareOp::Greater, 0);
        let txn = Txn::new().when([parts_exist, self.term_is(term)]);
        self.txn(txn.and_then(operations)).await?;
        for keys in covered.chunks(DELETES_PER_TXN) {
            let deletes = keys.iter().map(|key| TxnOp::delete(key.clone(), None));
            self.in_term(term, deletes.collect()).await?;
        }
        Ok(())
    }
}

fn revision_of(answer: &TxnResponse) -> Result<u64, StoreError> {
    let header = answer.header().ok_or(StoreError::Malformed)?;
    Ok(unsigned(header.revision()))
}

/// Returns the first key after all keys with `prefix`, which must end with a slash.
fn after(prefix: &str) -> Vec<u8> {
    let mut end = prefix.as_bytes().to_vec();
    *end.last_mut().expect("a prefix is not empty") += 1;
    end
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_values() {
        seamlog_golden::Golden::new("values")
            .stored::<SnapshotKey>("SnapshotKey")
            .check();
    }
}
