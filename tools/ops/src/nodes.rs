//! Finds a segd node by its name, and asks metad whether a node, host or zone may go down now.

use crate::error::{OpsError, Result};
use crate::progress::Progress;
use seamlog::ErrorCode;
use seamlog::unstable::{CheckAnswer, CheckFor, NodeCheck, NodeInfo, Operator};
use std::time::{Duration, Instant};

/// The pause between two questions.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A check without `wait` keeps asking this long after it last heard that other nodes are verifying
/// their copies, in case that work was interrupted.
const READING_PATIENCE: Duration = Duration::from_secs(30);

/// Asks metad for the node `name`. Fails with [`OpsError::UnknownNode`] if metad lists none.
pub async fn find(admin: &Operator, name: &str) -> Result<NodeInfo> {
    let mut nodes = admin.list_nodes().await?.into_iter();
    let node = nodes.find(|node| node.name == name);
    node.ok_or_else(|| OpsError::UnknownNode(name.to_owned()))
}

/// What a [`Check`] asks about the node, host or zone that it names.
#[derive(Clone, Copy, Debug)]
pub enum Question {
    /// May the node be stopped or wiped? With `reserve`, metad records a yes, so that later checks
    /// count the node as absent.
    Node { purpose: CheckFor, reserve: bool },
    /// May all nodes of the zone be stopped at once?
    Zone,
    /// May all nodes of the host be stopped at once?
    Host,
}

/// A question, and how long to repeat it.
#[derive(Clone, Copy, Debug)]
pub struct Check {
    pub question: Question,
    /// How long to ask again for a yes. `None` waits only while other nodes read their copies.
    pub wait: Option<Duration>,
}

impl Check {
    /// Asks about the node, host or zone `name`, and returns the last answer. If metad does not
    /// answer in time, the answer is "unknown".
    pub async fn run(self, admin: &Operator, name: &str, progress: &Progress) -> Result<NodeCheck> {
        let began = Instant::now();
        let mut limit = self.wait.unwrap_or_default();
        loop {
            let check = self.ask(admin, name).await.or_else(unknown)?;
            if check.verifying && self.wait.is_none() {
                limit = began.elapsed() + READING_PATIENCE;
            }
            let is_final = check.answer == CheckAnswer::No && self.wait.is_none();
            if check.answer == CheckAnswer::Yes || is_final || began.elapsed() >= limit {
                progress.clear();
                return Ok(check);
            }
            progress.show(check.reasons.first().map_or("waiting", |reason| reason));
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn ask(self, admin: &Operator, name: &str) -> Result<NodeCheck> {
        let (purpose, reserve) = match self.question {
            Question::Node { purpose, reserve } => (purpose, reserve),
            Question::Zone => return Ok(admin.check_zone(name).await?),
            Question::Host => return Ok(admin.check_host(name).await?),
        };
        let id = find(admin, name).await?.id;
        Ok(match reserve {
            true => admin.reserve_node(id, purpose).await?,
            false => admin.check_node(id, purpose).await?,
        })
    }
}

/// Turns the silence of metad into the answer "unknown". Other errors stay errors.
fn unknown(error: OpsError) -> Result<NodeCheck> {
    match error.code() {
        Some(ErrorCode::DeadlineExceeded) => Ok(NodeCheck {
            answer: CheckAnswer::Unknown,
            reasons: vec![error.to_string()],
            unprotected: Vec::new(),
            reserved_ms: None,
            verifying: false,
        }),
        _ => Err(error),
    }
}
