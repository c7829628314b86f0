//! The guarantees of [`MetaLog`] as tests. Each gets a new cluster of three running members.

use super::{Backend, Cluster, PATIENCE, others, until};
use metad_log::{MetaLog, ProposeError};
use std::assert_matches;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// A leadership transfer that has had no effect for this long is requested again.
const TRANSFER_RETRY: Duration = Duration::from_secs(3);

/// All members apply commands at the rising indexes that the proposer was given.
pub async fn order(cluster: Cluster<impl Backend>) {
    let mut committed = Vec::new();
    for command in (0..50).map(|number| format!("c{number}")) {
        let (index, response) = cluster.commit(&command).await;
        assert!(response.ends_with(format!(":{command}").as_bytes()));
        committed.push((index, command));
    }
    assert!(committed.is_sorted_by(|a, b| a.0 < b.0), "{committed:?}");
    cluster.agree("c49").await;
    let applied = cluster.state(0).commands;
    assert!(committed.iter().all(|entry| applied.contains(entry)));
}

/// Each of many concurrent proposals gets its own index and its own response.
pub async fn concurrent(cluster: Cluster<impl Backend>) {
    let mut indexes = BTreeSet::new();
    let mut numbers = 0..;
    let started = Instant::now();
    // On a busy machine the leader may lose its lease before it commits any of them.
    while indexes.is_empty() {
        assert!(started.elapsed() < PATIENCE, "no proposal succeeded");
        let leader = cluster.leader().await;
        let mut proposals = tokio::task::JoinSet::new();
        for number in numbers.by_ref().take(200) {
            let log = cluster.log(leader);
            let command = format!("n{number}");
            proposals.spawn(async move { (command.clone(), log.propose(command.into()).await) });
        }
        for (command, outcome) in proposals.join_all().await {
            match outcome {
                Ok((index, response)) => {
                    assert!(response.ends_with(format!(":{command}").as_bytes()));
                    assert!(indexes.insert(index), "index {index} was used twice");
                }
                Err(ProposeError::NotLeader { .. } | ProposeError::Overloaded) => {
                    assert!(!cluster.state(leader).contains(&command))
                }
                Err(ProposeError::Unknown(_)) => {}
                Err(why) => panic!("{why}"),
            }
        }
    }
    cluster.commit_everywhere("end").await;
}

/// A follower refuses proposals and barriers, and names the leader.
pub async fn followers_refuse(cluster: Cluster<impl Backend>) {
    cluster.commit("first").await;
    let leader = cluster.leader().await;
    for log in others(leader).map(|at| cluster.log(at)) {
        let knows_leader = || log.leadership().borrow().leader.is_some();
        until("the follower knows the leader", knows_leader).await;
        let error = log.propose("refused".into()).await.unwrap_err();
        assert_matches!(error, ProposeError::NotLeader { leader: Some(_) });
        let error = log.barrier().await.unwrap_err();
        assert_matches!(error, ProposeError::NotLeader { .. });
    }
    cluster.commit_everywhere("last").await;
    assert!(!cluster.state(leader).contains("refused"));
}

/// When the leader dies, the others continue and lose nothing. It catches up after its restart.
pub async fn leader_change(mut cluster: Cluster<impl Backend>) {
    for round in 0..3 {
        for number in 0..10 {
            cluster.commit(&format!("r{round}-{number}")).await;
        }
        let old = cluster.leader().await;
        let term = cluster.log(old).status().term;
        cluster.kill(old).await;

        // `leader` passes a barrier, so the new leader must have all earlier commands.
        let new = cluster.leader().await;
        assert_ne!(new, old);
        assert!(cluster.log(new).status().term > term);
        assert!(cluster.state(new).contains(&format!("r{round}-9")));

        let last = format!("r{round}-after");
        cluster.commit(&last).await;
        cluster.restart(old).await;
        cluster.agree(&last).await;
    }
}

/// A transfer makes another member the leader.
pub async fn hand_over(cluster: Cluster<impl Backend>) {
    cluster.commit("before").await;
    let old = cluster.leader().await;
    let log = cluster.log(old);
    let started = Instant::now();
    // A transfer may fail, and the old leader may win the next election.
    while cluster.leader().await == old {
        assert!(started.elapsed() < PATIENCE, "the leader never changed");
        log.transfer().await;
        let mut leadership = log.leadership();
        drop(tokio::time::timeout(TRANSFER_RETRY, leadership.wait_for(|now| !now.is_leader)).await);
    }
    cluster.commit_everywhere("after").await;
}

/// After all members restart, the leader has its earlier state after a barrier, and each follower
/// after `caught_up`.
pub async fn restart_all(mut cluster: Cluster<impl Backend>) {
    for number in 0..20 {
        cluster.commit(&format!("k{number}")).await;
    }
    cluster.agree("k19").await;
    let before = cluster.state(0).commands;
    for _ in 0..4 {
        cluster.restart_all().await;
        let leader = cluster.leader().await;
        assert_eq!(cluster.state(leader).commands, before, "after a barrier");
        for at in others(leader) {
            cluster.log(at).caught_up().await;
            assert_eq!(cluster.state(at).commands, before, "after caught_up");
        }
        cluster.agree("k19").await;
        assert_eq!(cluster.state(0).commands, before);
    }
    cluster.commit_everywhere("more").await;
}

/// A member that needs purged entries catches up from a snapshot, and survives a restart after it.
pub async fn snapshot_to_laggard(mut cluster: Cluster<impl Backend>) {
    cluster.commit_everywhere("early").await;
    let [laggard, _] = others(cluster.leader().await);
    let missing = cluster.log(laggard).status().last_index + 1;
    cluster.kill(laggard).await;

    // Commit until the leader has purged the first entry that the stopped member lacks.
    let mut number = 0;
    let started = Instant::now();
    while cluster.leader_log().await.status().purged_index < missing {
        assert!(started.elapsed() < PATIENCE, "{missing} was never purged");
        number += 1;
        cluster.commit(&format!("x{number}")).await;
    }
    cluster.restart(laggard).await;
    cluster.agree(&format!("x{number}")).await;
    assert!(cluster.state(laggard).restored_index >= missing);

    cluster.restart(laggard).await;
    cluster.commit_everywhere("at last").await;
}

/// Without a quorum, proposals and barriers fail. They succeed again when the quorum is back.
pub async fn no_quorum<B: Backend>(mut cluster: Cluster<B>) {
    cluster.commit("before").await;
    let leader = cluster.leader().await;
    B::lose_quorum(&mut cluster, leader).await;
    assert!(cluster.log(leader).propose("alone".into()).await.is_err());
    assert!(cluster.log(leader).barrier().await.is_err());
    B::regain_quorum(&mut cluster, leader).await;
    cluster.commit_everywhere("after").await;
}

/// A member that was shut down refuses proposals and applies nothing more.
pub async fn shutdown(mut cluster: Cluster<impl Backend>) {
    cluster.commit("one").await;
    let at = cluster.leader().await;
    cluster.log(at).shutdown().await;
    cluster.log(at).shutdown().await;
    let before = cluster.state(at).commands;
    assert!(cluster.log(at).propose("late".into()).await.is_err());
    cluster.kill(at).await;
    cluster.commit("two").await;
    assert_eq!(cluster.state(at).commands, before);
}
