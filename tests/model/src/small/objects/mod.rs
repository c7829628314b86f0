//! The model of one sealed segment, its objects and two kept backups (B1 to B3, and B5).
//!
//! Two leaders may each have an upload, and the former's may still be committed. A garbage
//! collector lists garbage, and its deletions take effect at any later time. An operator may
//! restore a second cluster from the newest backup, and adopt the bucket while the old cluster goes
//! on.
//!
//! Only a reading that fails takes a step of its own, so no fault lies between a sound one and the
//! deletion of the copy. Nothing could save the records then.

mod leader;
mod start;

use super::bucket::{NODES, backup_name, record_backup, restore};
use super::explore::{Protocol, only_if};
use super::metas::{MetaId, Metas, SEGMENT};
use leader::{Decisions, Findings, Get, decide};
use metad_core::{Command, CopyChange, CopyStep, Meta};
use seamlog_wire::bucket::{BackupListing, DatedName, GarbageQuestion, ObjectName};
use seamlog_wire::{Offset, RangeId};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::rc::Rc;

/// No run needs this many commands.
const MAX_VERSION: u64 = 70;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Stored {
    Sound,
    Corrupt,
    /// The uploader has another bucket, and only it finds the object.
    Elsewhere,
}

#[derive(Clone, Hash)]
struct Upload {
    name: ObjectName,
    commit: CopyChange,
    stored: Stored,
    /// Whether the readings that the leader demands would pass.
    passes: bool,
}

#[derive(Clone, Default, Hash)]
pub struct State {
    meta: MetaId,
    has_copy: bool,
    /// The objects in the cluster's bucket, and whether each is sound.
    objects: BTreeMap<ObjectName, bool>,
    /// The number of puts so far. It is the tag of the newest.
    puts: u64,
    /// The upload of the present leader, and that of the former.
    uploads: [Option<Upload>; 2],
    /// The states in the kept backups, oldest first.
    kept: Vec<MetaId>,
    /// The state in a backup that is stored and not recorded yet.
    unrecorded: Option<MetaId>,
    /// The garbage collector's list of garbage, with its version.
    list: Option<(u64, Vec<ObjectName>)>,
    /// The deletions that the bucket has got and not carried out.
    doomed: BTreeSet<ObjectName>,
    /// The backup from which a second cluster is restored, and that cluster's state.
    restored: Option<(MetaId, MetaId)>,
    /// The second cluster has put a backup of its own.
    is_adopted: bool,
    /// The old cluster has noticed that.
    has_yielded: bool,
}

/// A put that is not sound, `NewLeader` and all later steps are faults.
#[derive(Clone, Copy, Debug)]
pub enum Step {
    Put(Stored),
    /// The upload with this index ends: its commit is applied, unless its reading has failed.
    Commit(usize),
    /// metad applies the leader's next other command.
    Change,
    /// The node deletes its copy.
    Free,
    PutBackup,
    RecordBackup,
    ListGarbage,
    /// The garbage collector obeys its list, and sends the deletions.
    CollectGarbage,
    /// One deletion takes effect.
    Delete,
    /// The second cluster adopts the bucket without force, and puts its first backup.
    Adopt,
    NewLeader,
    /// The committed object is corrupt while the node has its copy.
    HarmObject,
    /// The nodes read the committed object, and the bucket answers thus whatever it has.
    Read(Get),
    Restore,
}

/// All that a leader's decisions depend on: its state, and what the nodes find in the bucket.
type Situation = (MetaId, bool, Get, [Option<DatedName>; 2]);

/// The model. It has only caches, which all states share.
pub struct Objects {
    metas: Metas,
    decisions: HashMap<Situation, Rc<Decisions>>,
}

fn object_of(meta: &Meta) -> Option<ObjectName> {
    ObjectName::of(&meta.segment(SEGMENT)?)
}

impl Protocol for Objects {
    type State = State;
    type Step = Step;

    fn start(&mut self) -> State {
        let meta = self.metas.after(start::bootstrap());
        let mut state = State {
            meta,
            has_copy: true,
            unrecorded: Some(meta),
            ..State::default()
        };
        self.record_backup(&mut state).expect("metad takes it");
        state
    }

    fn steps(&self) -> [Vec<Step>; 2] {
        use Step::*;
        let uploads = [Put(Stored::Sound), Commit(0), Commit(1), Change, Free];
        let others = [
            PutBackup,
            RecordBackup,
            ListGarbage,
            CollectGarbage,
            Delete,
            Adopt,
        ];
        let puts = [Put(Stored::Corrupt), Put(Stored::Elsewhere)];
        let reads = [Read(Get::TimedOut), Read(Get::Renamed)];
        [
            [&uploads[..], &others].concat(),
            [&puts[..], &reads, &[NewLeader, HarmObject, Restore]].concat(),
        ]
    }

    fn take(&mut self, state: &mut State, step: Step) -> Option<()> {
        let meta = self.metas.get(state.meta);
        assert!(meta.version() < MAX_VERSION, "liveness: commands never end");
        // From here on only the deletions that the bucket has got can do harm.
        only_if(!state.has_yielded || matches!(step, Step::Delete))?;
        match step {
            Step::Put(stored) => self.put(state, stored)?,
            Step::Commit(index) => self.commit(state, index)?,
            Step::Change => {
                let command = self.decisions(state, state.meta).proposal.clone()?;
                self.change(state, command)?;
            }
            Step::Free => {
                only_if(state.has_copy && self.decisions(state, state.meta).frees)?;
                state.has_copy = false;
                let name = object_of(&meta);
                let newest = self.metas.get(*state.kept.last()?);
                let is_sound = name.is_some_and(|it| state.objects.get(&it) == Some(&true));
                assert!(is_sound, "B2: the last copy goes, and the object is bad");
                assert!(object_of(&newest) == name, "B2: no backup names the object");
            }
            // Only a backup that changes what the garbage collector or the leader may do is worth
            // its states.
            Step::PutBackup => {
                let oldest = self.metas.get(state.kept[0]);
                let list_waits = (state.list.as_ref()).is_some_and(|it| it.0 > oldest.version());
                let newest = self.metas.get(*state.kept.last()?);
                only_if(list_waits || object_of(&newest) != object_of(&meta))?;
                only_if(state.unrecorded.is_none() && self.may_write(state))?;
                state.unrecorded = Some(state.meta);
            }
            Step::RecordBackup => self.record_backup(state)?,
            Step::ListGarbage => {
                only_if(state.list.is_none() && state.doomed.is_empty() && self.may_write(state))?;
                let list = garbage(&meta, state.objects.keys().copied().collect());
                only_if(!list.1.is_empty())?;
                state.list = Some(list);
            }
            Step::CollectGarbage => {
                let (version, names) = state.list.take()?;
                only_if(Some(version) <= self.decisions(state, state.meta).oldest_kept)?;
                only_if(self.may_write(state))?;
                state.doomed.extend(garbage(&meta, names).1);
            }
            Step::Delete => self.delete(state)?,
            Step::Adopt => {
                let (_, second) = state.restored.filter(|_| !state.is_adopted)?;
                let decisions = self.decisions(state, second);
                assert!(!decisions.writes, "B3: a cluster writes before it adopts");
                only_if(decisions.adopts)?;
                state.is_adopted = true;
            }
            Step::NewLeader => {
                only_if(state.uploads[0].is_some() && state.uploads[1].is_none())?;
                state.uploads.swap(0, 1);
            }
            Step::HarmObject => {
                let is_sound = state.objects.get_mut(&object_of(&meta)?)?;
                only_if(state.has_copy && std::mem::take(is_sound))?;
            }
            Step::Read(get) => {
                only_if(self.decisions(state, state.meta).audits)?;
                let found = self.findings(state, &meta);
                let decisions = self.decisions_after(state.meta, Findings { get, ..found });
                assert!(
                    !decisions.frees,
                    "B2: the last copy goes, and no node has read"
                );
                if let Some(command) = decisions.proposal.clone() {
                    self.change(state, command)?;
                }
            }
            Step::Restore => {
                only_if(state.restored.is_none())?;
                let saved = state.unrecorded.or(state.kept.last().copied())?;
                let second = restore(&self.metas.get(saved));
                state.restored = Some((saved, self.metas.number(second)));
            }
        }
        Some(())
    }

    /// The bucket has only the segment's sound object, and the node has no copy. Or the old cluster
    /// has given the bucket up.
    fn is_goal(&self, state: &State) -> bool {
        let meta = self.metas.get(state.meta);
        if state.is_adopted {
            return state.has_yielded;
        }
        let only = BTreeMap::from_iter(object_of(&meta).map(|name| (name, true)));
        !state.has_copy && state.objects == only
    }
}

/// Returns the version of `meta`, and those of `names` that it calls garbage.
fn garbage(meta: &Meta, names: Vec<ObjectName>) -> (u64, Vec<ObjectName>) {
    let answer = meta.find_garbage(&GarbageQuestion {
        names,
        ..GarbageQuestion::default()
    });
    (answer.at.version, answer.garbage)
}

impl Objects {
    pub fn new() -> Objects {
        Objects {
            metas: Metas::with_versions(),
            decisions: HashMap::new(),
        }
    }

    /// Returns what the nodes of the cluster with the state `meta` find.
    fn findings(&self, state: &State, meta: &Meta) -> Findings {
        let second = state.restored.filter(|_| state.is_adopted).map(|it| it.1);
        let saved = state.kept.iter().chain(&state.unrecorded).chain(&second);
        let names = saved.map(|id| backup_name(&self.metas.get(*id)));
        let lineage = backup_name(meta).lineage;
        Findings {
            has_copy: state.has_copy && lineage.number == 0,
            get: match object_of(meta).map(|it| state.objects.get(&it)) {
                None | Some(Some(true)) => Get::Sound,
                Some(Some(false)) => Get::WrongBytes,
                Some(None) => Get::NotFound,
            },
            backups: BackupListing::new(names, lineage),
        }
    }

    fn decisions(&mut self, state: &State, id: MetaId) -> Rc<Decisions> {
        self.decisions_after(id, self.findings(state, &self.metas.get(id)))
    }

    fn decisions_after(&mut self, id: MetaId, found: Findings) -> Rc<Decisions> {
        let meta = self.metas.get(id);
        let backups = [found.backups.own, found.backups.other];
        let key = (id, found.has_copy, found.get, backups);
        let entry = self.decisions.entry(key);
        entry.or_insert_with(|| decide(&meta, found).into()).clone()
    }

    /// A node lists the backups before it puts one or collects garbage, and stops at those of a
    /// rival.
    fn may_write(&self, state: &State) -> bool {
        let meta = self.metas.get(state.meta);
        let lineage = backup_name(&meta).lineage;
        self.findings(state, &meta).backups.rival(lineage).is_none()
    }

    fn change(&mut self, state: &mut State, command: Command) -> Option<()> {
        state.has_yielded |= matches!(command, Command::Bucket(_));
        self.metas.apply(&mut state.meta, command)?;
        let writes = state.has_yielded && self.decisions(state, state.meta).writes;
        assert!(!writes, "B3: a cluster writes after it has yielded");
        let meta = self.metas.get(state.meta);
        let object = meta.segment(SEGMENT).and_then(|it| it.object);
        if object.is_some_and(|it| it.is_bad) {
            let is_sound = self.findings(state, &meta).get == Get::Sound;
            assert!(!is_sound, "B5: metad condemns a sound object");
        }
        Some(())
    }

    fn put(&mut self, state: &mut State, stored: Stored) -> Option<()> {
        only_if(state.uploads[0].is_none())?;
        let decisions = self.decisions(state, state.meta);
        let mut commit = decisions.upload.clone()?;
        let CopyStep::SetObject(object) = &mut commit.step else {
            return None;
        };
        state.puts += 1;
        object.tag = state.puts;
        let name = ObjectName::new(SEGMENT, RangeId(1), Offset(0), object);
        if stored != Stored::Elsewhere {
            state.objects.insert(name, stored == Stored::Sound);
        }
        let passes = decisions.reader.is_none_or(|reader| match stored {
            Stored::Sound => true,
            Stored::Corrupt => false,
            Stored::Elsewhere => reader == NODES[0],
        });
        state.uploads[0] = Some(Upload {
            name,
            commit,
            stored,
            passes,
        });
        Some(())
    }

    fn commit(&mut self, state: &mut State, index: usize) -> Option<()> {
        let upload = state.uploads[index].take()?;
        if upload.passes {
            let command = Command::ChangeCopies(vec![upload.commit]);
            self.metas.apply(&mut state.meta, command)?;
        }
        if object_of(&self.metas.get(state.meta)) == Some(upload.name) {
            let stored = upload.stored;
            let exists = state.objects.contains_key(&upload.name);
            assert!(stored == Stored::Sound, "B1: the object is {stored:?}");
            assert!(exists, "B3: metad commits a deleted object");
        }
        Some(())
    }

    fn record_backup(&mut self, state: &mut State) -> Option<()> {
        let saved = state.unrecorded.take()?;
        let command = record_backup(&self.metas.get(state.meta), &self.metas.get(saved));
        self.metas.apply(&mut state.meta, command)?;
        let meta = self.metas.get(state.meta);
        state.kept.push(saved);
        state.kept.retain(|id| {
            let mut kept = meta.kept_backups().iter();
            let version = self.metas.get(*id).version();
            kept.any(|it| it.name.version == version)
        });
        Some(())
    }

    /// A drill that adopts nothing is safe only for as long as the old cluster keeps its backup.
    fn delete(&mut self, state: &mut State) -> Option<()> {
        let name = state.doomed.pop_first()?;
        state.objects.remove(&name);
        let names = |id: &MetaId| object_of(&self.metas.get(*id)) == Some(name);
        assert!(!names(&state.meta), "B3: the state names a deleted object");
        assert!(
            !state.kept.iter().chain(&state.unrecorded).any(names),
            "B3: a backup names a deleted object"
        );
        assert!(
            !(state.restored).is_some_and(|(_, second)| state.is_adopted && names(&second)),
            "B3: the old cluster deletes an object of the one that has adopted the bucket"
        );
        Some(())
    }
}
