//! Waits until services work: a metad member votes and knows a leader, a segd node is live in
//! metad's view, a router answers. Members and routers are asked directly, because the SDK would
//! route around a process that is down.

use crate::{Lab, LabRole, Process, ProcessState, Progress, Service};
use anyhow::{Context, Result, anyhow, bail, ensure};
use seamlog::Client;
use seamlog::unstable::{NodeStatus, QuicConfig};
use seamlog_grpc::{StatusRequest, StatusResponse, admin_client::AdminClient};
use seamlog_transport::stream::{FrameReader, FrameWriter, open_bi};
use seamlog_transport::{TlsMaterial, grpc, quic};
use seamlog_wire::ErrorCode;
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::{FromRouter, ToRouter};
use std::pin::Pin;
use std::time::{Duration, Instant};

/// How long restarted or added processes may take to be ready.
pub const TIMEOUT: Duration = Duration::from_secs(60);
/// The time limit for one request to a service, handshake included.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// A router that does not listen yet never answers a dial, so the probe redials after this time.
const DIAL_TIMEOUT: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Asks the services of a cluster whether they are ready, with the client's certificate.
pub struct Probe {
    pub client: Client,
    tls: TlsMaterial,
    /// All metad members, to tell whether a majority is running.
    members: Vec<Process>,
    /// metad keeps its log in etcd, so one member is enough.
    is_on_etcd: bool,
    /// A segd node is ready only once its incarnation, which rises with each start, is above this.
    /// 0 accepts any.
    old_incarnation: u64,
}

impl Lab {
    /// Returns a client for changes to the cluster. Unlike a probe, it waits out a slow election.
    pub(crate) fn operator(&self) -> Result<seamlog::unstable::Operator> {
        Ok(Client::new(self.client_config()?)?.operator())
    }

    /// Returns a probe that has not connected yet.
    pub(crate) fn probe(&self) -> Result<Probe> {
        let mut config = self.client_config()?;
        config.request_timeout_ms = REQUEST_TIMEOUT.as_millis() as u64;
        Ok(Probe {
            tls: TlsMaterial::load(config.tls.files().expect("a lab has files"))?,
            client: Client::new(config)?,
            members: self.select("metad")?,
            is_on_etcd: self.topology()?.etcd.is_some(),
            old_incarnation: 0,
        })
    }
}

impl Probe {
    /// Remembers the incarnation of a segd node that is about to restart, because metad may still
    /// list the old one as live afterwards. If metad does not answer, any incarnation will do. Does
    /// nothing for other roles.
    pub async fn expect_restart(&mut self, process: &Process) {
        if process.role == LabRole::Segd {
            let nodes = self
                .client
                .operator()
                .list_nodes()
                .await
                .unwrap_or_default();
            let node = nodes.iter().find(|node| node.name == process.name);
            self.old_incarnation = node.map_or(0, |node| node.incarnation);
        }
    }

    /// Fails if `process` is a node or a router that cannot get ready, because too few of metad's
    /// members run.
    pub async fn ensure_metad_for(&self, process: &Process) -> Result<()> {
        let mut alive = 0;
        for member in &self.members {
            alive += usize::from(member.state()?.is_alive());
        }
        let can_elect = alive * 2 > self.members.len() || (self.is_on_etcd && alive > 0);
        if can_elect || !matches!(process.role, LabRole::Segd | LabRole::Router) {
            return Ok(());
        }
        // Somebody may have started members by hand.
        let answer = self.client.operator().list_nodes().await;
        ensure!(
            answer.is_ok(),
            "{} was started, and waits for metad: run `seam dev restart metad`",
            process.name
        );
        Ok(())
    }

    /// Waits until each of `processes` has been ready once. A node that still lacks copies, is
    /// draining or is being removed counts as ready, and so does a metad member without a leader
    /// while no majority runs. Fails with the end of the relevant log if a process exits or the
    /// time runs out.
    pub async fn await_ready(
        &self,
        processes: &[Process],
        timeout: Duration,
        progress: &Progress,
    ) -> Result<()> {
        let deadline = Instant::now() + timeout;
        for process in processes {
            while let Err(error) = self.check(process).await {
                for other in processes {
                    if !other.state()?.is_alive() {
                        bail!("{} ended\n{}", other.name, other.log_tail());
                    }
                }
                let waiting = match process.role {
                    LabRole::Metad => "waiting until metad elects a leader".to_owned(),
                    _ => format!("waiting until {} is ready", process.name),
                };
                progress.show(&waiting);
                if Instant::now() >= deadline {
                    let name = &process.name;
                    let log = process.log_tail();
                    bail!("not ready after {timeout:?}: {waiting} ({name}: {error:#})\n{log}");
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        progress.clear();
        Ok(())
    }

    /// Asks once. The relay and the disks are ready as soon as they have started.
    ///
    /// The future is boxed so that its gRPC and QUIC code is compiled here, not in every caller.
    fn check<'a>(&'a self, process: &'a Process) -> Pin<Box<dyn Future<Output = Result<()>> + 'a>> {
        let answer = tokio::time::timeout(REQUEST_TIMEOUT, async {
            match (&process.service, process.role) {
                (None, _) => Ok(()),
                (Some(member), LabRole::Metad) => self.check_metad(member).await,
                (Some(node), LabRole::Segd) => self.check_segd(node).await,
                (Some(router), _) => self.check_router(router).await,
            }
        });
        Box::pin(async { answer.await.context("no answer")? })
    }

    async fn member_status(&self, member: &Service) -> Result<StatusResponse> {
        let addr = member.dial_addr().to_string();
        let channel = grpc::channel(&addr, &member.name(), &self.tls, &Default::default())?;
        let status = AdminClient::new(channel).status(StatusRequest {}).await;
        let status = status.map_err(|error| anyhow!(grpc::root_cause(&error)))?;
        Ok(status.into_inner())
    }

    async fn check_metad(&self, member: &Service) -> Result<()> {
        let status = self.member_status(member).await?;
        if !status.leader.is_empty() && !status.joining {
            return Ok(());
        }
        // While no leader can be elected until more members are started, any answer is enough.
        let mut running = 0;
        let mut voting = 0;
        let all = self.members.len();
        for other in &self.members {
            if let (ProcessState::Running, Some(other)) = (other.state()?, &other.service) {
                running += 1;
                voting += usize::from(!self.member_status(other).await?.joining);
            }
        }
        ensure!(
            running < all && voting * 2 <= all,
            "the member knows no leader, or has no vote yet"
        );
        Ok(())
    }

    async fn check_segd(&self, service: &Service) -> Result<()> {
        let nodes = self.client.operator().list_nodes().await?;
        let node = nodes.iter().find(|node| node.id == service.id);
        let node = node.filter(|node| node.incarnation > self.old_incarnation);
        let node = node.context("the node has not registered")?;
        // A topic that is made before the first heartbeat gets no primary on the node.
        ensure!(node.heartbeat_age_ms > 0, "the node has sent no heartbeat");
        let state = &node.state;
        let is_up = matches!(
            state,
            NodeStatus::Live | NodeStatus::Filling | NodeStatus::Draining | NodeStatus::Leaving
        );
        ensure!(is_up, "metad lists the node as {state}");
        Ok(())
    }

    /// Asks for a topic that does not exist. Only a router that has the metadata can say so, or
    /// refuse by its ACLs. Its Kafka listener must be open too.
    async fn check_router(&self, router: &Service) -> Result<()> {
        if let Some(addr) = router.kafka {
            let connected = tokio::net::TcpStream::connect(addr).await;
            connected.context("the Kafka listener is not open")?;
        }
        let endpoint = quic::client_endpoint(&self.tls.with_greetings(), &QuicConfig::default())?;
        let any = Default::default();
        let addr = router.listen.to_string();
        let connection =
            quic::connect_in(&any, &endpoint, &addr, &router.name(), DIAL_TIMEOUT).await?;
        let (send, receive) = open_bi(&connection, REQUEST_TIMEOUT).await?;
        let request = ToRouter::FindTopic {
            topic: "seam-dev-probe".to_owned(),
        };
        let mut writer = FrameWriter::new(send);
        writer.write(&Frame::new(request)).await?;
        writer.finish()?;
        let answer = FrameReader::new(receive).read::<FromRouter>().await;
        quic::close(&connection, quic::code::DONE, "done");
        let informed = [ErrorCode::UnknownTopic, ErrorCode::NotAuthorized];
        match answer?.context("the router closed the stream")?.msg {
            FromRouter::Error { error } if !informed.contains(&error.code) => bail!(error),
            FromRouter::Error { .. } | FromRouter::TopicFound { .. } => Ok(()),
            other => bail!("unexpected answer: {other:?}"),
        }
    }
}
