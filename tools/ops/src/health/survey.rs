//! Collects the state of a cluster. All processes are queried separately and concurrently, so one
//! that is down neither hides nor delays the others.

use super::clocks::{WrongClock, wrong_clocks};
use super::finding::{Finding, arrange};
use super::members::PeerStatus;
use super::probe::{Probe, ignore_removed, refuse_strangers};
use super::releases::Releases;
use super::space::{DiskWarning, disk_findings, disk_warnings};
use crate::copies_view;
use crate::error::Result;
use futures::future::{join, join_all, join3};
use seamlog::unstable::{
    BucketHealth, ClusterHealth, CopyHealth, CutFrom, HealthState, NodeInfo, RangeHealth,
    RouterCut, RouterLoad, Wait,
};
use seamlog::{Client, ClientConfig, ErrorCode};
use seamlog_wire::units::count;
use serde::Serialize;

/// How long each process may take to answer.
const TIMEOUT_MS: u64 = 3_000;

/// The state of a cluster, as `seam status --json` prints it.
#[derive(Debug, Default, Serialize)]
pub struct Survey {
    /// True if `state` is healthy.
    pub healthy: bool,
    /// The worst of the state of the copies and of [`Survey::troubles`], but always `Unknown` if
    /// `unknown` is set. A wrong clock, a topic with a single copy and a dead node that holds
    /// nothing do not count.
    pub state: HealthState,
    /// The causes, the worst first, each with its consequences.
    pub findings: Vec<Finding>,
    /// `None` if `unknown` is set.
    pub copies: Option<CopyHealth>,
    pub metad: Vec<PeerStatus>,
    /// The routers in the config file; the cluster may have more.
    pub routers: Vec<PeerStatus>,
    /// The loads of all running routers, by name. Empty if `unknown` is set.
    pub router_loads: Vec<RouterLoad>,
    /// The running processes that a router does not reach, sorted. Empty if `unknown` is set.
    pub router_cuts: Vec<RouterCut>,
    /// The nodes whose TCP port a router does not reach, sorted. It leaves `state` alone.
    pub bulk_cuts: Vec<RouterCut>,
    /// `None` if `unknown` is set.
    pub nodes: Option<Vec<NodeInfo>>,
    /// Only under-replicated ranges, and those that cannot recover. Empty if `unknown` is set.
    pub ranges: Vec<RangeHealth>,
    /// Number of ranges of all topics, healthy or not; 0 if `unknown` is set.
    pub range_count: u64,
    /// The topics that ask for a single copy.
    pub unprotected: Vec<String>,
    /// The topics that the loss of one zone can stop.
    pub zone_dependent: Vec<String>,
    /// The losses of records that no operator has acknowledged, a sentence for each.
    pub losses: Vec<String>,
    /// The reasons why writes or repairs do not go on. The state of `copies` accounts for all but
    /// those about the bucket.
    pub waits: Vec<Wait>,
    /// `None` if the cluster has no bucket, or if `unknown` is set. It leaves `state` alone.
    pub bucket: Option<BucketHealth>,
    /// The nodes that are not dead and have not listed their copies to the leader.
    pub unknown_nodes: Vec<String>,
    /// The members and nodes whose wall clocks are more than a minute from the median.
    pub wrong_clocks: Vec<WrongClock>,
    /// The disks that are low or full, or fill within three days. Only full ones change `state`.
    pub disks: Vec<DiskWarning>,
    /// The nodes to whose advertised address no other node can connect.
    pub unreached_nodes: Vec<String>,
    /// Warnings about the ACL mode or the admins, a sentence for each. They leave `state` alone.
    pub access_warnings: Vec<String>,
    #[serde(flatten)]
    pub releases: Releases,
    /// The error, if metad's leader did not answer.
    pub unknown: Option<String>,
    /// `unknown` is set because of this client's certificate or ACLs.
    #[serde(skip)]
    pub is_refused: bool,
}

impl Survey {
    /// Queries the cluster. Fails only if no client can be created from `config`.
    pub async fn take(config: &ClientConfig) -> Result<Survey> {
        let mut bounded = config.clone();
        bounded.request_timeout_ms = config.request_timeout_ms.min(TIMEOUT_MS);
        let whole = Client::new(bounded.clone())?;
        let processes = join(
            join_all(
                bounded
                    .metad
                    .iter()
                    .map(|peer| Probe::member(&bounded, peer)),
            ),
            join_all(
                bounded
                    .routers
                    .iter()
                    .map(|peer| Probe::router(&bounded, peer)),
            ),
        );
        let admin = whole.operator();
        let ((mut members, mut routers), mut health, mut listed) =
            join3(processes, admin.health(), admin.list_members()).await;
        let ours = refuse_strangers(&mut members, &mut routers);
        if ours.is_some() && whole.cluster_id().is_some() && whole.cluster_id() != ours {
            // Another cluster answered first, and the client has kept that cluster's id.
            let mut own = bounded.clone();
            own.metad.retain(|peer| {
                members
                    .iter()
                    .any(|it| it.row.addr == peer.addr && it.cluster == ours)
            });
            let admin = Client::new(own)?.operator();
            (health, listed) = join(admin.health(), admin.list_members()).await;
        }
        ignore_removed(&mut members, listed.as_deref().unwrap_or_default());
        let (metad, mut answers): (Vec<_>, Vec<_>) =
            members.into_iter().map(|it| (it.row, it.answer)).unzip();
        if config.metad.is_empty() && health.is_ok() {
            // The router has just found the leader, so this is the leader's status.
            match admin.status().await {
                Ok(status) => answers.push(Some(status)),
                Err(error) => health = Err(error),
            }
        }
        let metad = super::members::combine(metad, listed.as_deref().unwrap_or_default().to_vec());
        let access = super::access::findings(answers.iter().flatten());
        if let Ok(health) = &mut health {
            let cut_off = routers
                .iter()
                .filter(|it| it.lacks_metad && it.row.error.is_none());
            health.router_cuts.extend(cut_off.map(|it| RouterCut {
                router: it.row.name.clone(),
                from: CutFrom::Metad,
            }));
            health.router_cuts.sort();
            health.router_cuts.dedup();
        }
        let mut survey = Survey {
            metad,
            routers: routers.into_iter().map(|it| it.row).collect(),
            wrong_clocks: wrong_clocks(answers.iter().flatten()),
            access_warnings: access.iter().map(Finding::sentence).collect(),
            findings: access,
            releases: Releases::of(answers.iter().flatten()),
            unreached_nodes: Vec::from_iter(
                answers
                    .iter()
                    .flatten()
                    .flat_map(|member| member.unreached_nodes.clone()),
            ),
            ..Survey::default()
        };
        match listed.and(health) {
            Ok(health) => survey.note_health(health),
            Err(error) => {
                survey.is_refused = error.code() == Some(ErrorCode::NotAuthorized);
                survey.unknown = Some(error.to_string());
            }
        }
        survey.disks = disk_warnings(answers.iter().flatten(), survey.nodes.iter().flatten());
        Ok(survey.concluded())
    }

    pub(super) fn note_health(&mut self, health: ClusterHealth) {
        self.copies = Some(health.copies);
        self.nodes = Some(health.nodes);
        self.ranges = health.ranges;
        self.range_count = health.range_count;
        self.unprotected = health.unprotected;
        self.zone_dependent = health.zone_dependent;
        self.losses = health.losses;
        self.waits = health.waits;
        self.bucket = health.bucket;
        self.router_loads = health.routers;
        self.router_cuts = health.router_cuts;
        self.bulk_cuts = health.bulk_cuts;
        self.unknown_nodes = health.unknown_nodes;
    }

    /// Adds the findings and the state that follow from the other fields.
    pub(super) fn concluded(mut self) -> Survey {
        let mut found = std::mem::take(&mut self.findings);
        found.extend(self.process_findings());
        found.extend(self.record_findings());
        found.extend(disk_findings(&self.disks));
        found.extend(self.wrong_clocks.iter().map(WrongClock::finding));
        found.extend(self.releases.finding());
        found.extend(super::transactions::finding(&self.router_loads));
        found.extend(super::access::issuer_findings(&self.router_loads));
        self.findings = arrange(found);
        self.state = self.judge();
        self.healthy = self.state == HealthState::Healthy;
        self
    }

    /// Returns why the cluster has its state, in a few words for each reason.
    pub fn reasons(&self) -> Vec<String> {
        let troubles = self.troubles().into_iter().filter(|_| !self.healthy);
        let mut reasons = Vec::from_iter(troubles.map(|(_, reason)| reason));
        reasons.extend(self.copies.as_ref().map(copies_view::summary));
        reasons.extend(self.unknown.clone());
        reasons
    }

    /// Returns what is wrong apart from lacking copies: how bad it is, and a few words.
    pub fn troubles(&self) -> Vec<(HealthState, String)> {
        let all = self.findings.iter().flat_map(Finding::with_consequences);
        let mut found = Vec::from_iter(all.filter_map(|finding| finding.trouble.clone()));
        found.dedup();
        if let stuck @ 1.. = self.ranges.iter().flat_map(|range| &range.stuck).count() {
            found.push((
                HealthState::NeedsOperator,
                count(stuck as u64, "stuck range"),
            ));
        }
        found
    }

    fn judge(&self) -> HealthState {
        let Some(copies) = self.copies else {
            return HealthState::Unknown;
        };
        let severity = |state: &HealthState| match state {
            HealthState::Healthy => 0,
            HealthState::Healing => 1,
            HealthState::Unknown => 2,
            HealthState::NeedsOperator => 3,
        };
        let states = self.troubles().into_iter().map(|(state, _)| state);
        states.fold(copies.state, |a, b| std::cmp::max_by_key(a, b, severity))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::PeerState;
    use HealthState::{Healing, Healthy, NeedsOperator, Unknown};
    use PeerState::{Leader, Learner, NoAnswer};
    use seamlog::unstable::NodeStatus::{Dead, Live, Silent};

    #[test]
    fn peer_states_keep_their_words_in_json() {
        for (state, word) in [
            (PeerState::Leader, "leader"),
            (PeerState::Follower, "follower"),
            (PeerState::Answers, "answers"),
            (PeerState::NoAnswer, "no answer"),
            (PeerState::Joining, "joining"),
            (PeerState::NoLeader, "no leader"),
            (PeerState::Learner, "learner"),
            (PeerState::Lagging, "lagging"),
        ] {
            assert_eq!(serde_json::json!(state), word);
        }
    }

    #[test]
    fn the_worst_of_copies_members_and_nodes_decides() {
        assert_eq!(Survey::default().judge(), Unknown);
        let peer = seamlog::Peer {
            name: "metad-1".into(),
            addr: String::new(),
        };
        for (copies, member, node, disk_failed, expected) in [
            (Healthy, Leader, Live, false, Healthy),
            (Healthy, Leader, Dead, false, Healthy),
            (Healthy, Leader, Silent, false, Healing),
            (Healthy, Learner, Live, false, Healing),
            (Healing, Leader, Live, false, Healing),
            (Healing, Leader, Live, true, NeedsOperator),
            (Unknown, Leader, Silent, false, Unknown),
            (Unknown, NoAnswer, Live, false, NeedsOperator),
        ] {
            let survey = Survey {
                copies: Some(CopyHealth {
                    state: copies,
                    ..CopyHealth::default()
                }),
                metad: vec![Probe::new(&peer, member, None).row],
                nodes: Some(vec![NodeInfo {
                    state: node,
                    disk_failed,
                    ..NodeInfo::default()
                }]),
                ..Survey::default()
            };
            let survey = survey.concluded();
            assert_eq!(survey.state, expected, "{survey:?}");
        }
    }
}
