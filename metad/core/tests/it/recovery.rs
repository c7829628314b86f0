//! Tests how the planner appoints and replaces recovery agents, and how it handles a stuck range.

use crate::common::*;
use crate::rig::*;
use metad_core::{Answer, Command, PlannerTiming, RecoveryCause, RollBy, RollRecord};
use seamlog_wire::admin::AdminChange;
use seamlog_wire::meta::{BeginRight, SegmentState, SegmentView};
use seamlog_wire::report::Report;
use seamlog_wire::{Epoch, Incarnation, NodeId, SegmentId};
use std::assert_matches;

fn accept_loss(rig: &mut Rig, segment: u64) -> Answer {
    rig.call(AdminChange::AcceptLoss {
        name: "t".into(),
        range_index: 0,
        segment: SegmentId(segment),
    })
}

fn stuck(rig: &Rig) -> Option<String> {
    rig.planner.stuck(rig.now, &rig.meta, RANGE)
}

#[test]
fn an_end_found_before_the_candidate_is_ready_is_recorded_once_it_is_ready() {
    let mut rig = Rig::with_topic(5);
    rig.opens_hang = true;
    rig.advance(1000);
    rig.kill(rig.primary(1));
    let recovery = rig.await_recovery(1000, 1);
    let report = recovered_report(1, &recovery, 4);
    assert!(!rig.is_handled(recovery.agent.0, report.clone()));
    assert_eq!(rig.head(), Some(SegmentId(1)));

    // The leader does not wait for the agent to repeat its report.
    rig.opens_hang = false;
    rig.advance(100);
    assert_eq!(rig.head(), Some(recovery.candidate));
    assert!(rig.is_handled(recovery.agent.0, report));
}

#[test]
fn a_dead_primary_is_recovered_by_another_replica() {
    let mut rig = Rig::with_topic(5);
    let replicas = rig.view(1).spec.replicas;
    rig.stop(replicas[0].0);
    let recovery = rig.await_recovery(5000, 1);
    assert!(replicas[1..].contains(&recovery.agent));
    assert_eq!(
        (recovery.epoch, recovery.candidate),
        (Epoch(1), SegmentId(2))
    );
    assert!(!rig.view(2).spec.replicas.contains(&replicas[0]));

    rig.advance(100);
    assert!(rig.is_handled(5, recovered_report(1, &recovery, 4)));
    assert_eq!(rig.head(), Some(SegmentId(1)), "node 5 is not the agent");
    assert!(rig.is_handled(recovery.agent.0, recovered_report(1, &recovery, 4)));
    assert_eq!(rig.head(), Some(SegmentId(2)));
}

#[test]
fn a_primary_with_a_failed_disk_is_recovered_by_another_replica() {
    let mut rig = Rig::with_topic(5);
    rig.failed_disks.insert(rig.primary(1));
    assert_ne!(rig.await_recovery(2000, 1).agent.0, rig.primary(1));
}

#[test]
fn a_restarted_primary_is_recovered_immediately() {
    let mut rig = Rig::with_topic(5);
    rig.restart(rig.primary(1));
    rig.settle();
    assert!(rig.recovery().is_some());
}

#[test]
fn an_agent_that_takes_too_long_or_restarts_is_replaced_in_a_new_epoch() {
    let mut rig = Rig::with_topic(5);
    rig.stop(rig.primary(1));
    let first = rig.await_recovery(5000, 1);
    rig.advance(2800);
    assert_eq!(rig.recovery().unwrap().epoch, Epoch(1));

    // The first agent runs out of time.
    let second = rig.await_recovery(500, 2);
    assert_eq!(second.epoch, Epoch(2));
    assert!(second.agent != first.agent && second.agent.0 != rig.primary(1));
    assert!(rig.view(first.candidate.0).state.is_discarded());

    // The second agent restarts, and then the primary of the third agent's candidate.
    rig.restart(second.agent.0);
    let third = rig.await_recovery(600, 3);
    assert_eq!(third.epoch, Epoch(3));
    rig.run_until(600, |rig| rig.is_ready(third.candidate.0));
    rig.restart(rig.primary(third.candidate.0));
    assert_eq!(rig.await_recovery(600, 4).epoch, Epoch(4));
}

#[test]
fn a_recovery_waits_for_its_quorum() {
    let mut rig = Rig::with_topic(6);
    let replicas = rig.view(1).spec.replicas;
    rig.stop(replicas[0].0);
    rig.stop(replicas[1].0);
    rig.run_until(5000, |rig| {
        rig.dead_nodes() == [replicas[0].0, replicas[1].0]
    });
    rig.advance(10_000);
    assert!(
        rig.recovery().is_none(),
        "one replica is no recovery quorum"
    );
    let segment = SegmentId(1);
    assert!(!rig.is_handled(replicas[2].0, Report::Stalled { segment }));
    rig.restart(replicas[1].0);
    rig.await_recovery(2000, 1);
}

#[test]
fn a_stuck_range_waits_for_an_operator_to_accept_the_loss() {
    let mut rig = Rig::with_topic(6);
    let replicas = rig.view(1).spec.replicas;
    let refusal = |rig: &mut Rig, segment| match accept_loss(rig, segment) {
        Answer::Failed(error) if !error.retryable => error.detail,
        other => panic!("expected a refusal, got {other:?}"),
    };

    // With three or two replicas left, no loss can be accepted.
    assert!(refusal(&mut rig, 1).contains("nothing has to be given up"));
    rig.stop(replicas[0].0);
    rig.await_recovery(5000, 1);
    assert_eq!(stuck(&rig), None);
    assert!(refusal(&mut rig, 1).contains("nothing has to be given up"));

    // With one replica left, the range is stuck. The operator must name its head.
    rig.stop(replicas[1].0);
    rig.run_until(8000, |rig| stuck(rig).is_some());
    assert!(stuck(&rig).is_some_and(|why| why.contains("segd-") && why.contains("accept-loss")));
    assert!(refusal(&mut rig, 9).contains("not seg-9"));
    let answer = accept_loss(&mut rig, 1);
    let recovery = rig.recovery().unwrap();
    let (epoch, candidate) = (recovery.epoch, recovery.candidate);
    assert_eq!(answer, Answer::LossAccepted { epoch, candidate });
    assert!(recovery.loss_accepted && recovery.agent == replicas[2]);
    assert_eq!(
        rig.view(candidate.0).spec.begin_right,
        BeginRight::Loss(epoch)
    );
    assert_eq!(
        accept_loss(&mut rig, 1),
        answer,
        "the agent is not replaced"
    );

    // The last replica fails too. The loss stays accepted, and a node without a replica finishes.
    rig.stop(replicas[2].0);
    let recovery = rig.await_recovery(8000, epoch.0 + 1);
    assert!(recovery.loss_accepted && !replicas.contains(&recovery.agent));
    rig.run_until(2000, |rig| rig.is_ready(recovery.candidate.0));
    assert!(rig.is_handled(recovery.agent.0, recovered_report(1, &recovery, 0)));
    assert!(rig.head() == Some(recovery.candidate) && rig.view(1).lost());
    assert_eq!(stuck(&rig), None);
}

#[test]
fn replicas_that_lost_their_copy_make_a_range_stuck() {
    let mut rig = Rig::with_topic(6);
    rig.restart(rig.primary(1));
    let first = rig.await_recovery(1000, 1);
    let mut corrupt = rig.view(1).spec.replicas;
    corrupt.retain(|node| *node != first.agent);
    let report = Report::Undecidable {
        segment: SegmentId(1),
        epoch: first.epoch,
        corrupt: corrupt.clone(),
    };
    assert!(rig.is_handled(corrupt[0].0, report.clone()));
    assert_eq!(stuck(&rig), None, "only the agent's report counts");
    assert!(rig.is_handled(first.agent.0, report));
    assert!(stuck(&rig).is_some_and(|why| why.contains("lost its copy")));

    // A corrupt replica has no records to copy to the others, so it does not become the agent.
    let answer = accept_loss(&mut rig, 1);
    assert_matches!(answer, Answer::LossAccepted { .. });
    let second = rig.recovery().unwrap();
    assert!(second.epoch > first.epoch && !corrupt.contains(&second.agent));
}

#[test]
fn a_running_primary_takes_over_from_followers_that_crashed_before_their_sync() {
    let config = seamlog_wire::topic::TopicConfig {
        ack: seamlog_wire::topic::AckMode::Replicated,
        ..Default::default()
    };
    let mut rig = Rig::with_config(3, config);
    let segment = SegmentId(1);
    let replicas = rig.view(1).spec.replicas;
    let undecidable = |epoch| Report::Undecidable {
        segment,
        epoch,
        corrupt: replicas[1..].to_vec(),
    };
    assert!(rig.is_handled(replicas[0].0, Report::Stalled { segment }));
    let first = rig.await_recovery(1000, 1);
    assert!(rig.is_handled(first.agent.0, undecidable(first.epoch)));
    let second = rig.await_recovery(200, 2);
    assert_eq!((second.agent, stuck(&rig)), (replicas[0], None));
    // A primary of release 0.2 gives up too.
    assert!(rig.is_handled(second.agent.0, undecidable(second.epoch)));
    assert!(stuck(&rig).is_some());
}

#[test]
fn a_stall_report_starts_a_recovery_through_another_replica() {
    let mut rig = Rig::with_topic(5);
    let stalled = |segment| Report::Stalled { segment };
    assert!(rig.is_handled(5, stalled(SegmentId(1))));
    assert!(rig.recovery().is_none(), "node 5 holds no replica");

    // The new primary reports that its gate stays closed, so the old segment is recovered.
    rig.prepare_successor(1);
    assert!(rig.is_handled(rig.primary(2), stalled(SegmentId(2))));
    assert_ne!(rig.recovery().unwrap().agent.0, rig.primary(1));
}

#[test]
fn the_number_of_concurrent_recoveries_is_limited() {
    let timing = PlannerTiming {
        recoveries: 4,
        ..PlannerTiming::default()
    };
    let mut rig = Rig::with_timing(5, timing);
    rig.create_and_open(config_with(|config| config.ranges = 40));
    rig.restart(1);
    rig.settle();
    let lost_its_primary = |s: &SegmentView| {
        matches!(s.state, SegmentState::Open { .. })
            && s.spec.primary() == NodeId(1)
            && s.primary_incarnation == Some(Incarnation(1))
    };
    assert!(rig.meta.segments().filter(lost_its_primary).count() > 4);
    while rig.segments().iter().any(lost_its_primary) {
        let unsealed = rig.meta.segments().filter(|s| s.state.is_unsealed());
        let running = Vec::from_iter(unsealed.filter_map(|s| Some((s.spec.id, s.recovery?))));
        assert!((1..=4).contains(&running.len()), "{running:?}");
        let (segment, recovery) = &running[0];
        rig.advance(50);
        assert!(rig.is_handled(recovery.agent.0, recovered_report(segment.0, recovery, 0)));
    }
}

#[test]
fn idle_groups_delay_neither_a_topic_nor_a_group_that_a_client_waits_for() {
    let timing = PlannerTiming {
        recoveries: 4,
        ..PlannerTiming::default()
    };
    let mut rig = Rig::with_timing(3, timing);
    let groups = (0..30).map(|n| format!("seam.group.{n}"));
    for name in groups.chain(["a", "b", "c"].map(String::from)) {
        rig.create(&name, config_with(|_| ()));
    }
    rig.run_until(1000, |rig| rig.meta.counters().used == 33);
    let heads = rig.segments();
    let logs = &heads[..30];
    let topic = &heads[32].spec;
    let hit = logs
        .iter()
        .filter(|it| it.spec.primary() == topic.primary());
    let hit = Vec::from_iter(hit.map(|it| &it.spec));
    rig.restart(topic.primary().0);
    rig.settle();
    let has_agent = |rig: &Rig, id: SegmentId| rig.view(id.0).recovery.is_some();
    assert!(has_agent(&rig, topic.id));
    assert_eq!(hit.iter().filter(|it| has_agent(&rig, it.id)).count(), 2);

    let last = hit[hit.len() - 1];
    assert!(!has_agent(&rig, last.id));
    rig.input(metad_core::Input::Awaited {
        ranges: vec![last.range],
    });
    rig.settle();
    assert!(has_agent(&rig, last.id));

    while !hit.iter().all(|it| has_agent(&rig, it.id)) {
        let mut open = rig
            .segments()
            .into_iter()
            .filter(|it| it.state.is_unsealed());
        let (id, recovery) = open
            .find_map(|it| Some((it.spec.id, it.recovery?)))
            .unwrap();
        rig.advance(50);
        assert!(rig.is_handled(recovery.agent.0, recovered_report(id.0, &recovery, 0)));
    }
}

/// Lets the primary of segment 1 `fail`, and returns the record of the recovery. Each commit takes
/// 3 ms.
fn record_after(fail: fn(&mut Rig, u32)) -> RollRecord {
    let mut rig = Rig::with_topic(5);
    rig.commit_us = 3000;
    rig.autopilot = true;
    let primary = rig.primary(1);
    fail(&mut rig, primary);
    let is_complete = |roll: &RollRecord| roll.by_recovery && roll.record_us > 0;
    let record = |rig: &Rig| rig.meta.history(RANGE, 0).copied().find(is_complete);
    rig.run_until(10_000, |rig| record(rig).is_some());
    record(&rig).unwrap()
}

#[test]
fn the_record_of_a_recovery_gives_its_cause_and_the_duration_of_each_step() {
    let record = record_after(Rig::stop);
    let stats = record.recovery.unwrap();
    assert_eq!(stats.cause, Some(RecoveryCause::Silent));
    assert!((600_000..1_000_000).contains(&stats.detect_us));
    assert_eq!((stats.epoch, stats.wait_us), (Epoch(1), 0));
    // The node is only suspect, so no command that marks it dead delays the appointment.
    assert_eq!((stats.appoint_us, record.record_us), (3000, 3000));

    let cause_after = |fail| record_after(fail).recovery.unwrap().cause;
    assert_eq!(cause_after(Rig::kill), Some(RecoveryCause::SessionBroken));
    assert_eq!(cause_after(Rig::restart), Some(RecoveryCause::Restarted));
}

#[test]
fn an_agent_that_found_the_seal_entry_may_repeat_its_report() {
    let mut rig = Rig::with_topic(5);
    rig.prepare_successor(1);
    rig.restart(rig.primary(1));
    let mut recovery = rig.await_recovery(0, 1);
    // The seal entry names the primary's candidate, not the agent's.
    recovery.candidate = SegmentId(2);
    for _ in 0..2 {
        assert!(rig.is_handled(recovery.agent.0, recovered_report(1, &recovery, 9)));
    }
    assert_eq!(rig.view(1).state, sealed(0, 9, 2));
    let by_agent = RollBy::Recovery(Epoch(1));
    let is_by_agent = |c: &Command| matches!(c, Command::CommitRoll(roll) if roll.by == by_agent);
    assert!(rig.log.iter().any(is_by_agent));
}
