//! The first contact of `seam` and `loadgen` with a cluster. It ends within seconds if nobody
//! answers, however many addresses the settings list.

use crate::activity;
use crate::error::{OpsError, Result};
use seamlog::unstable::NO_SECRET;
use seamlog::{Client, ClientConfig, ErrorCode, Peer};
use seamlog_wire::units::{UnitError, parse_duration};
use std::time::Duration;
use tokio::{task::JoinSet, time::sleep};

/// The wait without `--wait`. It leaves a command time to end within five seconds.
const DEFAULT_WAIT: Duration = Duration::from_secs(4);
/// What `--wait forever` means: ten years.
const FOREVER: Duration = Duration::from_secs(3_650 * 86_400);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Parses the value of `--wait`: a time, or `forever`.
pub fn parse_wait(text: &str) -> Result<Duration, UnitError> {
    match text {
        "forever" => Ok(FOREVER),
        time => Ok(parse_duration(time)?.min(FOREVER)),
    }
}

/// Gets any answer from metad. Each member of any release tells its status, but that needs an ACL.
/// An application that knows only routers asks for the time, so that metad logs no refusal.
async fn ask_metad(client: &Client) -> Result<(), seamlog::Error> {
    let admin = client.operator();
    if client.config().metad.is_empty() {
        // A call would retry by itself, and hide why the client cannot connect or log in.
        client.connect_router().await?;
    } else {
        match admin.status().await {
            Err(error) if error.code() == Some(ErrorCode::NotAuthorized) => {}
            answer => return answer.map(drop),
        }
    }
    admin.cluster_time().await.map(drop)
}

/// The kind of service that a command needs.
#[derive(Clone, Copy, Debug)]
pub enum Tier {
    Router,
    Metad,
}

impl Tier {
    fn peers(self, config: &mut ClientConfig) -> &mut Vec<Peer> {
        match self {
            Tier::Router => &mut config.routers,
            Tier::Metad => &mut config.metad,
        }
    }

    /// Asks until a service answers or an error is final.
    async fn ask(self, client: &Client, mut failed: impl FnMut(String)) -> Result<()> {
        loop {
            let answer = match self {
                Tier::Router => client.connect_router().await,
                Tier::Metad => ask_metad(client).await,
            };
            match answer {
                Err(error) if error.is_retryable() => failed(format!(" ({error})")),
                done => return Ok(done?),
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Waits until one service of this kind answers, and says so meanwhile. Fails after `wait`,
    /// which is at least 1 s and by default 4 s, or at once if the certificates do not fit.
    pub async fn reach(self, client: &Client, wait: Option<Duration>) -> Result<()> {
        let wait = wait.unwrap_or(DEFAULT_WAIT).max(Duration::from_secs(1));
        let (kind, dialed) = match self {
            Tier::Router => ("router", self),
            Tier::Metad if client.config().metad.is_empty() => {
                ("router that reaches metad", Tier::Router)
            }
            Tier::Metad => ("metad member", self),
        };
        let mut config = client.config().clone();
        let mut names = Vec::new();
        let mut each = JoinSet::new();
        // The client tries one address after another, and the silent ones may use up the time.
        for peer in std::mem::take(dialed.peers(&mut config)) {
            names.push(format!("{} at {}", peer.name, peer.addr));
            let mut alone = config.clone();
            dialed.peers(&mut alone).push(peer);
            each.spawn(async move {
                sleep(activity::QUIET).await;
                self.ask(&Client::new(alone)?, drop).await
            });
        }
        let any = async {
            while !matches!(each.join_next().await?, Ok(Ok(()))) {}
            Some(())
        };
        let names = names.join(", ");
        let mut cause = String::new();
        activity::set(format!("waiting for a {kind}: {names}"));
        tokio::select! {
            biased;
            answer = self.ask(client, |error| cause = error) => return answer,
            Some(()) = any => return Ok(()),
            () = sleep(wait) => {}
        }
        if let Some(at) = cause.find(NO_SECRET) {
            let why = cause[at..].strip_suffix(')').unwrap_or_default();
            return Err(OpsError::NoSecret(why.to_owned()));
        }
        let status_command = match config.dev.and_then(|dev| dev.dir) {
            Some(dir) => format!("seam dev status --dir {dir:?}"),
            None => "seam status".to_owned(),
        };
        Err(OpsError::Unreachable {
            kind,
            waited: wait,
            tried: names + &cause,
            status_command,
        })
    }
}
