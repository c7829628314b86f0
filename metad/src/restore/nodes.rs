//! Asks the nodes for their backups of the state, and whether they still have a leader.

use anyhow::{Context, Result, bail, ensure};
use futures::stream::{self, StreamExt};
use metad_core::Meta;
use seamlog_transport::quic::{self, Endpoint, QuicConfig};
use seamlog_transport::stream::{FrameReader, FrameWriter, open_bi};
use seamlog_transport::{Role, TlsMaterial};
use seamlog_wire::backup::{self, BackupMessage};
use seamlog_wire::frame::Frame;
use seamlog_wire::identity::HistoryPoint;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::timeout;

/// How long a node may take for the handshake, and for each frame.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The most nodes that are asked at once. Each may send a whole backup.
const PARALLEL: usize = 8;

struct NodeAnswer {
    /// The newest version of the metadata that the node has seen, which may be beyond its backup.
    seen: HistoryPoint,
    /// The node is in touch with a leader of metad.
    has_leader: bool,
    /// Not verified yet. Empty if the node has a leader, or no backup that is newer than asked.
    backup: Vec<u8>,
}

/// Asks the node at `first`, and all nodes that the newest state so far names. Returns the newest
/// of `meta` and their backups, and what each node has seen. Prints a line for each node.
///
/// Fails if a node has a leader, if this release cannot read an intact backup, or if `first` does
/// not answer or belongs to another cluster. Skips any other node that is silent or foreign, and
/// corrupt backups.
pub async fn newest_state(
    mut meta: Meta,
    first: Option<String>,
    tls: &TlsMaterial,
) -> Result<(Meta, Vec<HistoryPoint>)> {
    let endpoint = &quic::client_endpoint(tls, &QuicConfig::default())?;
    let mut asked = BTreeSet::new();
    let mut seen = Vec::new();
    loop {
        let known = meta
            .nodes()
            .map(|node| node.addr.clone())
            .chain(first.clone());
        let round = Vec::from_iter(known.filter(|addr| asked.insert(addr.clone())));
        if round.is_empty() {
            return Ok((meta, seen));
        }
        let have = meta.history_point();
        let calls =
            stream::iter(&round).map(|addr| async move { (addr, ask(endpoint, addr, have).await) });
        let mut answers = calls.buffer_unordered(PARALLEL);
        while let Some((addr, answer)) = answers.next().await {
            let outcome = match answer {
                Err(why) if first.as_ref() == Some(addr) => bail!("the node at {addr}: {why:#}"),
                Err(why) => format!("skipped: {why:#}"),
                Ok(answer) if answer.has_leader => bail!(
                    "the node at {addr} has a leader, so the cluster works, and a member with an \
                     empty folder can simply join; nothing was changed"
                ),
                Ok(answer) => {
                    seen.push(answer.seen);
                    take_if_newer(&mut meta, &answer.backup)?
                }
            };
            println!("node at {addr}: {outcome}");
        }
    }
}

/// Replaces `meta` if `bytes` is an intact and newer backup, and says what it found. Fails if this
/// release cannot read such a backup.
fn take_if_newer(meta: &mut Meta, bytes: &[u8]) -> Result<String> {
    if backup::version_of(bytes) <= Some(meta.version()) {
        return Ok("no newer backup".to_owned());
    }
    let Some(snapshot) = backup::snapshot_of(bytes) else {
        return Ok("its backup is corrupt".to_owned());
    };
    *meta = Meta::restore(snapshot)?;
    Ok(format!("a backup of version {}", meta.version()))
}

/// Asks one node for a backup that is newer than `have`. Fails if it is not of the same cluster.
async fn ask(endpoint: &Endpoint, addr: &str, have: Option<HistoryPoint>) -> Result<NodeAnswer> {
    let connection = quic::connect(endpoint, addr, Role::Segd.as_str(), TIMEOUT).await?;
    let (send, receive) = open_bi(&connection, TIMEOUT).await?;
    let mut writer = FrameWriter::new(send);
    let mut reader = FrameReader::new(receive);
    let newer_than = have.map_or(0, |point| point.version);
    writer
        .write(&Frame::new(BackupMessage::Ask { newer_than }))
        .await?;
    let first = timeout(TIMEOUT, reader.read())
        .await??
        .map(|frame| frame.msg);
    let Some(BackupMessage::Answer { seen, has_leader }) = first else {
        bail!("it gave no answer; see its log");
    };
    let seen = seen.context("it belongs to no cluster yet")?;
    ensure!(
        have.is_none_or(|point| point.cluster == seen.cluster),
        "it belongs to another cluster than this member; to bring back the node's cluster, empty \
         this member's data folder"
    );
    let mut backup = Vec::new();
    while !has_leader && let Some(part) = timeout(TIMEOUT, reader.read::<BackupMessage>()).await?? {
        backup.extend_from_slice(&part.payload);
        ensure!(
            backup.len() as u64 <= backup::MAX_BYTES,
            "its backup is too large"
        );
    }
    Ok(NodeAnswer {
        seen,
        has_leader,
        backup,
    })
}
