//! The model of one node that starts from any disk, and of its replica of one open segment.
//!
//! A start has several steps, and the node may crash between any two: the disk stores the new
//! incarnation, metad commits the registration, and the disk stores that. Whenever the node would
//! answer a recovery, its disk must have all that the node has ever acknowledged (invariant H5).

use super::explore::{Protocol, only_if};
use super::metas::{MetaId, Metas, SEGMENT, create_topic, registration};
use metad_core::{Command, Registration};
use seamlog_wire::identity::{ClusterId, DiskClaim, HistoryPoint, Verdict};
use seamlog_wire::{Incarnation, NodeId};
use segd_core::identity::Identity;
use std::rc::Rc;

const NODE: NodeId = NodeId(1);
/// The first write creates the replica, and the second is a record.
const MAX_WRITES: u8 = 2;

#[derive(Clone, Default, Hash)]
struct Disk {
    /// The content of the node's identity file.
    identity: Rc<Identity>,
    /// The number of journal entries.
    writes: u8,
    /// Whether the disk belongs to another cluster.
    is_foreign: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Hash)]
enum Process {
    #[default]
    Down,
    /// The node has started, and waits for metad's verdict on its disk.
    Registering,
    /// metad has answered, and the disk does not know yet.
    Registered(Verdict),
    /// The disk has stored the admission. The verdict says which replicas the node may answer for.
    Admitted(Verdict),
}

#[derive(Clone, Default, Hash)]
pub struct State {
    /// metad's committed state.
    meta: MetaId,
    process: Process,
    disk: Disk,
    /// A disk or an image that is not in use.
    shelf: Option<Disk>,
    /// The registration on its way to metad. It may outlive its process.
    request: Option<Rc<Registration>>,
    /// The number of starts, which serves as the wall clock.
    starts: u8,
    /// The number of writes that the node has acknowledged.
    acked: u8,
    /// The incarnation that made the latest of them.
    writer: Incarnation,
    /// The number of writes that metad has heard of.
    known: u8,
    /// Whether a fault has ever replaced the disk. A foreign disk does not count.
    swapped: bool,
}

#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// The stopped node starts, and its disk stores a new incarnation.
    Start,
    /// The node sends its registration. Impossible if metad rejects the history on its disk.
    Send,
    /// metad commits the registration, and answers if its sender still waits.
    Commit,
    /// The disk stores that metad has admitted the node.
    StoreAdmission,
    /// metad creates the topic, with its segment on the node.
    CreateSegment,
    /// The node stores and acknowledges one write, up to `MAX_WRITES`.
    Write,
    /// metad commits the number of writes that the node has acknowledged.
    RecordJournal,
    Crash,
    /// A copy of the disk goes on the shelf: a snapshot if the node runs, and else a clone.
    CopyDisk,
    /// The node stops, its disk goes on the shelf, and a blank one takes its place.
    MountBlank,
    /// Like `MountBlank`, with a disk of another cluster.
    MountForeign,
    /// An operator stops the node, and replaces the foreign disk with the one on the shelf.
    UnmountForeign,
    /// The node stops, and its disk changes places with the one on the shelf. Impossible if nobody
    /// could notice the loss, because metad has not heard of the lost writes.
    Swap,
}

/// The model. It has only a cache of metad's states.
#[derive(Default)]
pub struct Disks {
    metas: Metas,
}

impl Protocol for Disks {
    type State = State;
    type Step = Step;

    fn start(&mut self) -> State {
        State {
            meta: self.metas.after([]),
            ..State::default()
        }
    }

    fn steps(&self) -> [Vec<Step>; 2] {
        use Step::*;
        [
            vec![
                Start,
                Send,
                Commit,
                StoreAdmission,
                CreateSegment,
                Write,
                RecordJournal,
                UnmountForeign,
            ],
            vec![Crash, CopyDisk, MountBlank, MountForeign, Swap],
        ]
    }

    fn take(&mut self, state: &mut State, step: Step) -> Option<()> {
        let meta = self.metas.get(state.meta);
        let incarnation = state.disk.identity.incarnation;
        match step {
            Step::Start => {
                only_if(state.process == Process::Down)?;
                (state.process, state.starts) = (Process::Registering, state.starts + 1);
                Rc::make_mut(&mut state.disk.identity).begin_incarnation(state.starts.into(), 0);
            }
            Step::Send => {
                only_if(state.process == Process::Registering)?;
                let identity = &state.disk.identity;
                only_if(
                    identity
                        .seen
                        .is_none_or(|seen| meta.check_history(&seen).is_ok()),
                )?;
                assert!(
                    !state.disk.is_foreign,
                    "H7: metad accepts the disk of another cluster"
                );
                let mut earlier = identity.vouches_for.clone();
                earlier.retain(|earlier| *earlier != incarnation);
                let disk = DiskClaim {
                    earlier,
                    journal_end: state.disk.writes.into(),
                };
                state.request = Some(Rc::new(Registration {
                    disk,
                    ..registration(NODE, incarnation)
                }));
            }
            Step::Commit => self.commit(state)?,
            Step::StoreAdmission => {
                let Process::Registered(verdict) = state.process else {
                    return None;
                };
                Rc::make_mut(&mut state.disk.identity).note_admitted(meta.history_point()?);
                state.process = Process::Admitted(verdict);
            }
            Step::CreateSegment => {
                only_if(meta.next_segment() == SEGMENT && meta.node(NODE).is_some())?;
                self.metas.apply(&mut state.meta, create_topic(&[NODE]))?;
            }
            Step::Write => {
                only_if(
                    meta.next_segment() > SEGMENT && state.vouches() && state.acked < MAX_WRITES,
                )?;
                state.disk.writes += 1;
                (state.acked, state.writer) = (state.disk.writes, incarnation);
            }
            Step::RecordJournal => {
                only_if(state.vouches() && state.known < state.acked)?;
                let ends = vec![(NODE, incarnation, state.acked.into())];
                self.metas
                    .apply(&mut state.meta, Command::RecordJournals { ends })?;
                state.known = state.acked;
            }
            Step::Crash => state.process = Process::Down,
            Step::CopyDisk => state.shelf = Some(state.own_disk()?),
            Step::MountBlank => state.mount(Disk::default())?,
            Step::MountForeign => {
                let mut disk = state.own_disk()?;
                let seen = HistoryPoint {
                    cluster: ClusterId(0),
                    ..meta.history_point()?
                };
                (Rc::make_mut(&mut disk.identity).seen, disk.is_foreign) = (Some(seen), true);
                state.mount(disk)?;
            }
            Step::UnmountForeign => {
                only_if(state.disk.is_foreign)?;
                (state.disk, state.process) = (state.shelf.take()?, Process::Down);
            }
            Step::Swap => {
                let disk = state.shelf.take()?;
                // Nobody can notice that a process has lost writes of which metad has not heard.
                let is_same_run = disk.identity.vouches_for.contains(&state.writer);
                only_if(!(is_same_run && (state.known..state.acked).contains(&disk.writes)))?;
                state.mount(disk)?;
            }
        }
        let has = state.disk.writes;
        let acked = state.acked;
        assert!(
            !state.vouches() || has == acked,
            "H5: the node vouches for {has} of {acked} writes"
        );
        Some(())
    }

    /// The node is admitted. If it has always had the same disk, it has not lost its replica.
    fn is_goal(&self, state: &State) -> bool {
        matches!(state.process, Process::Admitted(_)) && (state.swapped || state.vouches())
    }
}

impl Disks {
    fn commit(&mut self, state: &mut State) -> Option<()> {
        let request = Rc::unwrap_or_clone(state.request.take()?);
        let is_awaited = state.process == Process::Registering
            && request.incarnation == state.disk.identity.incarnation;
        self.metas
            .apply(&mut state.meta, Command::RegisterNode(request))?;
        if is_awaited {
            state.process = Process::Registered(self.metas.get(state.meta).verdict(NODE)?);
        }
        Some(())
    }
}

impl State {
    /// Returns whether the node would answer a recovery, with its replica or with an empty new one.
    fn vouches(&self) -> bool {
        matches!(self.process, Process::Admitted(verdict)
        if SEGMENT >= if self.disk.writes == 0 {
            verdict.create_from
        } else {
            verdict.lost_below
        })
    }

    fn own_disk(&self) -> Option<Disk> {
        (!self.disk.is_foreign).then(|| self.disk.clone())
    }

    /// Stops the node, and puts its disk on the shelf.
    fn mount(&mut self, disk: Disk) -> Option<()> {
        self.shelf = Some(self.own_disk()?);
        self.swapped |= !disk.is_foreign;
        (self.disk, self.process) = (disk, Process::Down);
        Some(())
    }
}
