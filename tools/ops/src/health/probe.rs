//! Queries single members and routers, and finds those that belong to another cluster (ADR 45).

use super::members::{PeerState, PeerStatus};
use seamlog::unstable::{MemberInfo, Status};
use seamlog::{Client, ClientConfig, Error, Peer};

/// The answer of one member or router to a new client, which accepts any cluster id.
pub struct Probe {
    pub row: PeerStatus,
    /// A member's answer. `None` for a router.
    pub answer: Option<Status>,
    /// `None` if the process has named no cluster.
    pub cluster: Option<String>,
    /// The router has failed to pass a call on to metad.
    pub lacks_metad: bool,
}

impl Probe {
    pub async fn member(config: &ClientConfig, peer: &Peer) -> Probe {
        let mut alone = config.clone();
        alone.metad = vec![peer.clone()];
        alone.routers.clear();
        let asked = async {
            let client = Client::new(alone)?;
            let status = client.operator().status().await?;
            let state = match status.leader.as_str() {
                _ if status.joining => PeerState::Joining,
                "" => PeerState::NoLeader,
                leader if leader == peer.name => PeerState::Leader,
                _ => PeerState::Follower,
            };
            Ok::<_, Error>(Probe {
                answer: Some(status),
                ..Probe::new(peer, state, client.cluster_id())
            })
        };
        asked.await.unwrap_or_else(|why| Probe::failed(peer, &why))
    }

    pub async fn router(config: &ClientConfig, peer: &Peer) -> Probe {
        let mut alone = config.clone();
        alone.routers = vec![peer.clone()];
        alone.zone = None;
        alone.metad.clear();
        let asked = async {
            let client = Client::new(alone)?;
            client.connect_router().await?;
            let time = client.operator().cluster_time().await;
            Ok::<_, Error>(Probe {
                lacks_metad: time.is_err_and(|error| error.is_retryable()),
                ..Probe::new(peer, PeerState::Answers, client.cluster_id())
            })
        };
        asked.await.unwrap_or_else(|why| Probe::failed(peer, &why))
    }

    pub fn new(peer: &Peer, state: PeerState, cluster: Option<String>) -> Probe {
        Probe {
            row: PeerStatus {
                name: peer.name.clone(),
                addr: peer.addr.clone(),
                state,
                error: None,
            },
            answer: None,
            lacks_metad: false,
            cluster,
        }
    }

    fn failed(peer: &Peer, why: &Error) -> Probe {
        let mut probe = Probe::new(peer, PeerState::NoAnswer, None);
        probe.row.error = Some(why.to_string());
        probe
    }
}

/// Returns the cluster that most `members` name, and discards the answers of all other clusters.
/// `routers` decide a tie. Returns `None` if no member names a cluster.
pub fn refuse_strangers(members: &mut [Probe], routers: &mut [Probe]) -> Option<String> {
    let named = members.iter().filter_map(|probe| probe.cluster.clone());
    let ours = named.max_by_key(|id| (count_in(id, members), count_in(id, routers)))?;
    for probe in members.iter_mut().chain(routers) {
        if let Some(theirs) = probe.cluster.as_ref().filter(|id| **id != ours) {
            probe.answer = None;
            probe.row.state = PeerState::NoAnswer;
            probe.row.error = Some(format!(
                "it belongs to {theirs}, and metad to {ours}; check which process has this address"
            ));
        }
    }
    Some(ours)
}

/// Drops the members that the leader has not `listed`, because a removed one still answers. An
/// empty list, as with etcd or without a leader, drops none.
pub fn ignore_removed(members: &mut Vec<Probe>, listed: &[MemberInfo]) {
    if !listed.is_empty() {
        members.retain(|probe| listed.iter().any(|member| member.name == probe.row.name));
    }
}

fn count_in(cluster: &str, probes: &[Probe]) -> usize {
    let is_in = |probe: &&Probe| probe.cluster.as_deref() == Some(cluster);
    probes.iter().filter(is_in).count()
}

#[cfg(test)]
#[test]
fn a_removed_member_does_not_count() {
    let mut members = Vec::from(["gone", "kept"].map(|name| {
        let peer = Peer {
            name: name.into(),
            addr: String::new(),
        };
        Probe::new(&peer, PeerState::Follower, None)
    }));
    ignore_removed(&mut members, &[]);
    assert_eq!(members.len(), 2);
    let kept = MemberInfo {
        name: "kept".into(),
        addr: String::new(),
        state: seamlog::unstable::MemberState::Leader,
    };
    ignore_removed(&mut members, &[kept]);
    assert_eq!(
        Vec::from_iter(members.into_iter().map(|probe| probe.row.name)),
        ["kept"]
    );
}

#[cfg(test)]
#[test]
fn processes_of_another_cluster_than_that_of_most_members_do_not_count() {
    let peer = Peer {
        name: "any".into(),
        addr: String::new(),
    };
    // A letter stands for a cluster, and a dash for a process that names none.
    let probe = |id: char| {
        Probe::new(
            &peer,
            PeerState::Answers,
            (id != '-').then(|| id.to_string()),
        )
    };
    for (members, routers, strangers) in [("baa", "bb-", "bbb"), ("a-b", "a", "b"), ("-", "a", "")]
    {
        let [mut members, mut routers] =
            [members, routers].map(|ids| Vec::from_iter(ids.chars().map(probe)));
        refuse_strangers(&mut members, &mut routers);
        let all = members.into_iter().chain(routers);
        let refused = all.filter(|probe| probe.row.state == PeerState::NoAnswer);
        assert_eq!(
            String::from_iter(
                refused.map(|probe| probe.cluster.expect("a stranger names its cluster"))
            ),
            strangers
        );
    }
}
