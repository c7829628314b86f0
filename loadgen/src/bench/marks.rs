//! Asks metad for the rolls, recoveries and new nodes of a run, which its timeline then marks.
//!
//! A failed call does not fail the run, because the load must go on while metad is away.

use super::shared::Shared;
use super::topics::Topic;
use crate::report::bench::{Marks, NodeMark, RollMark};
use crate::{cluster::CALLS_MAX, progress, report::text::duration};
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use seamlog::ErrorCode;
use seamlog::unstable::{Operator, RollRecord};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

const ROUND: Duration = Duration::from_secs(1);
/// The pause between two topics keeps the questions from being a load themselves.
const TOPIC_PAUSE: Duration = Duration::from_millis(50);
/// After this time the records that met a roll have their acks, and metad has its pause.
const SETTLE_US: u64 = 5_000_000;
/// Routers report a pause within about a second.
const PAUSE_DELAY: Duration = Duration::from_millis(1_500);
const NOTES_MAX: usize = 5;

pub struct Watcher<'a> {
    admin: Operator,
    shared: &'a Shared,
    topics: &'a [Topic],
    /// The start of the timeline on the run's clock.
    origin_us: u64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    marks: Marks,
    /// The end and the id of the latest old segment, by the id of its range.
    latest: BTreeMap<u64, (u64, u64)>,
    /// The rolls whose figures may still change, by topic and old segment. Each has the time at
    /// which loadgen learned of it.
    unsettled: BTreeMap<(usize, u64), (u64, RollMark)>,
    nodes: Option<BTreeSet<u32>>,
}

impl<'a> Watcher<'a> {
    pub fn new(admin: Operator, shared: &'a Shared, topics: &'a [Topic], origin_us: u64) -> Self {
        let mut state = State::default();
        for topic in topics {
            let ranges = topic.info.ranges.iter().zip(&topic.starts);
            let before = ranges.map(|(range, start)| (range.id, (*start, u64::MAX)));
            state.latest.extend(before);
        }
        Watcher {
            admin,
            shared,
            topics,
            origin_us,
            state: Mutex::new(state),
        }
    }

    /// Keeps asking, and never returns.
    pub async fn follow(&self) {
        let nodes = async {
            while self.ask_for_nodes().await {
                sleep(ROUND / 2).await;
            }
        };
        let rolls = async {
            loop {
                let next_round = Instant::now() + ROUND;
                for topic in 0..self.topics.len() {
                    self.ask_for_rolls(topic).await;
                    sleep(TOPIC_PAUSE).await;
                }
                sleep_until(next_round).await;
            }
        };
        tokio::join!(nodes, rolls);
    }

    /// Asks for the last time, and returns all marks in the order of their times.
    pub async fn finish(self) -> Marks {
        let ask_all = || {
            let topics = stream::iter(0..self.topics.len());
            topics.for_each_concurrent(CALLS_MAX, |topic| self.ask_for_rolls(topic))
        };
        ask_all().await;
        let lacks_pause = |(_, mark): &(u64, RollMark)| mark.pause_us.is_none();
        if self.state.lock().unsettled.values().any(lacks_pause) {
            sleep(PAUSE_DELAY).await;
            ask_all().await;
        }
        let mut state = self.state.into_inner();
        for (_, mark) in state.unsettled.into_values() {
            state.marks.add_roll(mark);
        }
        state.marks.sort();
        state.marks
    }

    fn seconds(&self, us: u64) -> f64 {
        (us.saturating_sub(self.origin_us) / 1_000) as f64 / 1e3
    }

    fn note(&self, subject: &str, error: &seamlog::Error) {
        let note = format!("the marks may lack {subject}: {error}");
        let notes = &mut self.state.lock().marks.notes;
        if notes.len() < NOTES_MAX && !notes.contains(&note) {
            progress::say(&note);
            notes.push(note);
        }
    }

    /// Returns whether another question makes sense. It does not if the client lacks permission.
    async fn ask_for_nodes(&self) -> bool {
        let nodes = match self.admin.list_nodes().await {
            Ok(nodes) => nodes,
            Err(error) => {
                self.note("new nodes", &error);
                return error.code() != Some(ErrorCode::NotAuthorized);
            }
        };
        let state = &mut *self.state.lock();
        let first = || nodes.iter().map(|node| node.id).collect();
        let known = state.nodes.get_or_insert_with(first);
        for node in nodes.into_iter().filter(|node| known.insert(node.id)) {
            progress::say(&format!("node {} has joined", node.name));
            state.marks.new_nodes.push(NodeMark {
                at_s: self.seconds(self.shared.clock.now_us()),
                name: node.name,
            });
        }
        true
    }

    async fn ask_for_rolls(&self, topic: usize) {
        let info = &self.topics[topic].info;
        let last = (256 / info.ranges.len() as u32).clamp(2, 16);
        let mut rolls = self.admin.roll_history(&info.name, last).await;
        if rolls.as_ref().is_ok_and(|rolls| self.may_lack(rolls, last)) {
            rolls = self.admin.roll_history(&info.name, 0).await;
        }
        match rolls {
            Ok(rolls) => self.take(topic, &rolls),
            Err(error) => self.note("rolls", &error),
        }
    }

    /// Returns whether all `last` rolls of some range are new, so that there may be more.
    fn may_lack(&self, rolls: &[RollRecord], last: u32) -> bool {
        let state = self.state.lock();
        let mut new = BTreeMap::new();
        for roll in rolls.iter().filter(|roll| state.is_new(roll)) {
            *new.entry(roll.range).or_insert(0) += 1;
        }
        new.into_values().any(|count: u32| count >= last)
    }

    fn take(&self, topic: usize, rolls: &[RollRecord]) {
        let info = &self.topics[topic].info;
        let now_us = self.shared.clock.now_us();
        let state = &mut *self.state.lock();
        for roll in rolls {
            let key = (topic, roll.segment.0);
            if state.is_new(roll)
                && let Some(range) = info.ranges.iter().find(|range| range.id == roll.range.0)
            {
                state.latest.insert(range.id, (roll.end.0, roll.segment.0));
                let mark = RollMark {
                    at_s: self.seconds(now_us),
                    topic: info.name.clone(),
                    range: range.index,
                    segment: roll.segment.0,
                    offset: roll.end.0,
                    reason: roll.reason().to_owned(),
                    pause_us: None,
                    longest_ack_us: None,
                };
                state.unsettled.insert(key, (now_us, mark));
            }
            if let Some((_, mark)) = state.unsettled.get_mut(&key) {
                mark.pause_us = roll.pause.map(|pause| pause.took_us);
            }
        }
        let of_topic = (topic, 0)..=(topic, u64::MAX);
        for (_, (_, mark)) in state.unsettled.range_mut(of_topic.clone()) {
            let meter = self.shared.meter.lock();
            if let Some(met) = meter.encounter(topic, mark.range, mark.offset) {
                if mark.is_recovery() && mark.longest_ack_us.is_none() {
                    let place = format!("range {} of {}", mark.range, mark.topic);
                    let took = duration(met.longest_us);
                    progress::say(&format!("{place} has recovered; an ack took {took}"));
                }
                mark.at_s = self.seconds(met.at_us);
                mark.longest_ack_us = mark.longest_ack_us.max(Some(met.longest_us));
            }
        }
        let is_settled = |_: &_, (seen_us, _): &mut (u64, RollMark)| now_us > *seen_us + SETTLE_US;
        for (_, (_, mark)) in state.unsettled.extract_if(of_topic, is_settled) {
            state.marks.add_roll(mark);
        }
    }

    /// Returns the number of rolls and recoveries so far.
    pub fn rolls(&self) -> u64 {
        let state = self.state.lock();
        state.marks.roll_count + state.unsettled.len() as u64
    }
}

impl State {
    fn is_new(&self, roll: &RollRecord) -> bool {
        let latest = self.latest.get(&roll.range.0);
        latest.is_some_and(|latest| (roll.end.0, roll.segment.0) > *latest)
    }
}
