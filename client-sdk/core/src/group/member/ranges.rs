//! Keeps the ranges that the shell reads in line with the group's state, and hands ranges over.

use super::{Effect, Member, Positions};
use seamlog_group::entry::Action;
use seamlog_wire::{Offset, Tick};

/// A range that the member owns.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct OwnedRange {
    /// The group's generation when the member got the range or an operator reset it.
    pub term: u64,
    /// Set while the range is paused because it is moving to another member.
    handover: Option<Handover>,
    /// The start offset that the member last tried to commit, and when. `None` if it has not.
    pub start_commit: Option<(Offset, Tick)>,
}

/// The progress of handing a range over.
#[derive(Clone, Copy, Debug)]
enum Handover {
    /// This step has paused the range, so its position is final only from the next step on. `until`
    /// carries over to `Draining`.
    Pausing { until: Tick },
    /// The member waits for the application to finish its records, at most until `until`.
    Draining { until: Tick },
    /// The member has appended `Release`, and repeats it at `until` if the range is still its own.
    Releasing { until: Tick },
}

impl OwnedRange {
    /// Returns when the pending hand-over needs a tick: at once in `Pausing`, otherwise at `until`.
    /// `None` if there is no hand-over.
    pub fn release_due(&self) -> Option<Tick> {
        self.handover.map(|handover| match handover {
            Handover::Pausing { .. } => Tick(0),
            Handover::Draining { until } | Handover::Releasing { until } => until,
        })
    }
}

impl Member {
    /// Tells the shell to begin, pause, resume and end ranges, as the group's state demands.
    pub(super) fn sync_ranges(&mut self, now: Tick, out: &mut Vec<Effect>) {
        let ownerships = (0u32..).zip(self.ownerships().iter().copied());
        let ours = ownerships.filter(|(_, ownership)| ownership.owner == Some(self.id));
        let ours = std::collections::BTreeMap::from_iter(ours);
        let ended = self.owned.extract_if(.., |range, owned| {
            ours.get(range).is_none_or(|it| it.term != owned.term)
        });
        out.extend(ended.map(|(range, _)| Effect::End { range }));
        for (range, ownership) in ours {
            let (term, from) = (ownership.term, ownership.committed);
            if !self.owned.contains_key(&range) {
                out.push(Effect::Begin { range, term, from });
            }
            let owned = self.owned.entry(range).or_default();
            owned.term = term;
            owned.handover = match (ownership.next_owner, owned.handover) {
                (Some(_), None) => {
                    out.push(Effect::Pause { range });
                    let until = now.after_us(self.settings.release_patience_us);
                    Some(Handover::Pausing { until })
                }
                (Some(_), Some(Handover::Pausing { until })) => Some(Handover::Draining { until }),
                (None, Some(_)) => {
                    out.push(Effect::Resume { range });
                    None
                }
                (_, unchanged) => unchanged,
            };
        }
    }

    /// Appends `Release` for each paused range whose records the application has finished (without
    /// auto commit: committed), or whose wait has run out. Repeats it after a session timeout. The
    /// entry commits the processed offset or, without auto commit, only the start offset.
    pub(super) fn release_ranges(
        &mut self,
        now: Tick,
        positions: &Positions,
        out: &mut Vec<Effect>,
    ) {
        let auto_commits = self.settings.auto_commit_us.is_some();
        for (range, mut owned) in self.owned.clone() {
            let position = positions.get(&range).filter(|it| it.term == owned.term);
            let offset = position.map(|it| {
                if auto_commits {
                    it.processed()
                } else {
                    it.start
                }
            });
            let finished = offset.max(self.committed(range).filter(|_| !auto_commits));
            let is_drained = finished >= position.map(|it| it.delivered);
            match owned.handover {
                Some(Handover::Draining { until }) if is_drained || now >= until => {}
                Some(Handover::Releasing { until }) if now >= until => {}
                _ => continue,
            }
            let release = Action::Release {
                generation: self.generation(),
                topic: self.settings.subscription.topic.clone(),
                range,
                offset,
            };
            self.append(now, release, out);
            let until = now.after_us(self.settings.session_timeout_us);
            owned.handover = Some(Handover::Releasing { until });
            self.owned.insert(range, owned);
        }
    }
}
