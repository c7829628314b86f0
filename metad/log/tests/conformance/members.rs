//! Members of the Raft log lose their folders, leave, join, and bootstrap the log again.

use crate::raft::Embedded;
use metad_log::raft::{MembersError, RaftLog, StartError, StoppedMember, give_up_folder};
use metad_log::{MetaLog, StateMachine};
use metad_rig::suite::{Backend, Cluster, PATIENCE, Recorder, name, until};
use std::time::{Duration, Instant};

async fn started() -> Cluster<Embedded> {
    let cluster = Cluster::start(Embedded::new()).await;
    cluster.commit_everywhere("first").await;
    cluster
}

async fn wipe(cluster: &mut Cluster<Embedded>, at: usize) {
    cluster.kill(at).await;
    std::fs::remove_dir_all(cluster.backend.settings(at).data_dir).unwrap();
}

async fn rejoin(cluster: &mut Cluster<Embedded>, at: usize) {
    cluster.restart(at).await;
    until("the member votes", || cluster.log(at).votes()).await;
}

/// Repeats `attempt` until it succeeds.
async fn eventually<T, E: std::fmt::Debug>(mut attempt: impl AsyncFnMut() -> Result<T, E>) -> T {
    let began = Instant::now();
    loop {
        match attempt().await {
            Ok(done) => return done,
            Err(why) => assert!(began.elapsed() < PATIENCE, "{why:?}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn on_leader(
    cluster: &Cluster<Embedded>,
    call: impl AsyncFn(&RaftLog) -> Result<(), MembersError>,
) {
    eventually(async || call(&*cluster.leader_log().await).await).await;
}

async fn await_stop(cluster: &Cluster<Embedded>, at: usize, reason: &str) {
    let failed = || cluster.log(at).status().failed;
    until(reason, || failed().is_some_and(|why| why.contains(reason))).await;
}

async fn corruption_at_start(cluster: &Cluster<Embedded>, at: usize) -> String {
    let settings = cluster.backend.settings(at);
    let dial = cluster.backend.dialer(at);
    eventually(async || {
        let state = Box::new(Recorder::default());
        match RaftLog::start(settings.clone(), state, dial.clone()).await {
            Ok(_) => panic!("H8: a member that forgot an entry has started"),
            Err(StartError::Corrupt(why)) => Ok(why),
            Err(other) => Err(other),
        }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stale_member_and_a_blank_one_are_no_majority() {
    let mut cluster = started().await;
    cluster.kill(2).await;
    cluster.commit("missed").await;
    cluster.kill(1).await;
    // The blank member is the one that would bootstrap a new cluster.
    wipe(&mut cluster, 0).await;
    cluster.restart(2).await;
    cluster.restart(0).await;
    let served = tokio::time::timeout(Duration::from_secs(3), cluster.log(0).caught_up()).await;
    assert!(served.is_err(), "a blank member must serve no watch");
    assert_eq!(cluster.log(0).status().term, 0, "H8: a blank member voted");
    cluster.restart(1).await;
    cluster.commit_everywhere("last").await;
    assert!(cluster.state(0).contains("missed"));
}

#[tokio::test(flavor = "multi_thread")]
async fn all_folders_are_replaced_one_by_one_at_new_addresses() {
    let mut cluster = started().await;
    for number in 0..40 {
        cluster
            .commit(&format!("enough for a snapshot: {number}"))
            .await;
    }
    for at in 0..3 {
        wipe(&mut cluster, at).await;
        cluster.backend.relocate(at);
        rejoin(&mut cluster, at).await;
    }
    cluster.kill(cluster.leader().await).await;
    cluster.commit_everywhere("last").await;
    assert!(cluster.state(cluster.leader().await).contains("first"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_records_the_new_addresses_of_all_members_including_the_leader() {
    let mut cluster = started().await;
    for at in 0..3 {
        cluster.kill(at).await;
        cluster.backend.relocate(at);
    }
    cluster.restart_all().await;
    let wanted = cluster.backend.settings(0).members;
    let knows_all = |at: usize| {
        let logged = cluster.log(at).members();
        let addrs = logged.iter().map(|member| &member.addr);
        addrs.eq(wanted.iter().map(|member| &member.addr))
    };
    until("the new addresses", || (0..3).all(knows_all)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_is_removed_stops_and_is_added_again() {
    let mut cluster = started().await;
    let old = cluster.leader().await;
    let member = cluster.log(old).members().remove(old);
    on_leader(&cluster, async |log| log.remove_member(&member.name).await).await;
    await_stop(&cluster, old, "was removed").await;
    wipe(&mut cluster, old).await;
    on_leader(&cluster, async |log| log.add_member(member.clone()).await).await;
    rejoin(&mut cluster, old).await;

    // The leader must not count on a member that died a moment ago.
    let leader = cluster.leader().await;
    cluster.kill((leader + 1) % 3).await;
    let refused = cluster
        .log(leader)
        .remove_member(&name((leader + 2) % 3))
        .await;
    assert!(refused.is_err());
    cluster.commit_everywhere("last").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_lost_only_its_journal_does_not_start() {
    let mut cluster = started().await;
    cluster.kill(1).await;
    std::fs::remove_dir_all(cluster.backend.settings(1).data_dir.join("journal")).unwrap();
    eventually(async || {
        let why = cluster
            .backend
            .start(1, Recorder::default())
            .await
            .err()
            .unwrap()
            .to_string();
        why.find("the journal is missing").ok_or(why)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_with_an_emptied_journal_file_waits_for_a_leader_and_joins_anew() {
    let mut cluster = started().await;
    cluster.restart(1).await; // Each start begins a new file.
    cluster.kill(2).await;
    cluster.commit("missed").await;
    cluster.kill(0).await;
    cluster.kill(1).await;
    let settings = cluster.backend.settings(1);
    let dial = cluster.backend.dialer(1);
    for file in std::fs::read_dir(settings.data_dir.join("journal")).unwrap() {
        let path = file.unwrap().path();
        if String::from_utf8_lossy(&std::fs::read(&path).unwrap()).contains("missed") {
            std::fs::write(path, "").unwrap();
        }
    }
    cluster.restart(2).await;
    let why = corruption_at_start(&cluster, 1).await;
    let mut giving_up = Box::pin(give_up_folder(&settings, &dial, why));
    let early = tokio::time::timeout(Duration::from_secs(1), &mut giving_up).await;
    assert!(early.is_err(), "the folder must stay while nobody leads");
    cluster.restart(0).await;
    giving_up.await.unwrap();
    rejoin(&mut cluster, 1).await;
    cluster.commit_everywhere("last").await;
    assert!(cluster.state(1).contains("missed"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_survivor_bootstraps_the_log_again_and_a_member_of_the_old_log_stops() {
    let mut cluster = started().await;
    wipe(&mut cluster, 0).await;
    cluster.kill(1).await;
    cluster.kill(2).await;
    let survivor =
        eventually(async || StoppedMember::open(cluster.backend.settings(1)).await).await;
    let mut state = Recorder::default();
    for (command, index) in survivor.commands.iter().zip(1..) {
        state.apply(index, command);
    }
    survivor
        .bootstrap_again(1, &state.snapshot())
        .await
        .unwrap();
    cluster.restart_all().await;
    await_stop(&cluster, 2, "bootstrapped again").await;
    wipe(&mut cluster, 2).await;
    rejoin(&mut cluster, 2).await;
    cluster.commit_everywhere("last").await;
    assert!(cluster.state(0).contains("first"));
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_a_leader_nor_a_follower_names_a_leader_without_a_majority() {
    let mut cluster = started().await;
    for distance in [0, 1] {
        let left = (cluster.leader().await + distance) % 3;
        let known = cluster.log(left).leadership();
        let others = [1, 2].map(|n| (left + n) % 3);
        for at in others {
            cluster.kill(at).await;
        }
        until("no leader", || known.borrow().leader.is_none()).await;
        for at in others {
            cluster.restart(at).await;
        }
        until("a leader", || known.borrow().leader.is_some()).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_from_an_older_copy_of_its_folder_joins_anew() {
    let mut cluster = started().await;
    let (at, other) = match cluster.leader().await {
        0 => (1, 2),
        leader => (0, 3 - leader),
    };
    let settings = cluster.backend.settings(at);
    let dial = cluster.backend.dialer(at);
    let folder = &settings.data_dir;
    let copy = settings.data_dir.with_extension("old");
    // With the third member down, a commit proves that this one has confirmed it.
    cluster.kill(other).await;
    cluster.kill(at).await;
    let mut cp = std::process::Command::new("cp");
    assert!(
        cp.arg("-a")
            .args([folder, &copy])
            .status()
            .unwrap()
            .success()
    );
    cluster.restart(at).await;
    while cluster.leader().await == at {
        cluster.log(at).transfer().await;
    }
    cluster.commit("forgotten").await;
    cluster.kill(at).await;
    std::fs::remove_dir_all(folder).unwrap();
    std::fs::rename(copy, folder).unwrap();
    cluster.restart(at).await;
    until("the member notices", || cluster.log(at).has_gone_back()).await;

    cluster.kill(at).await;
    let why = corruption_at_start(&cluster, at).await;
    cluster.restart(other).await;
    give_up_folder(&settings, &dial, why).await.unwrap();
    rejoin(&mut cluster, at).await;
    cluster.commit_everywhere("last").await;
    assert!(cluster.state(at).contains("forgotten"));
}
