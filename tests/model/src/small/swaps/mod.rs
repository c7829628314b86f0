//! The model of one compaction in a range with a bucket (invariant B5).
//!
//! The uploads of the inputs, the compaction and the uploads of its outputs run in any order. metad
//! applies each proposal at any later time, so a swap may meet objects that its leader has not
//! seen. A node may put a backup at any moment, and all disks may burn at any moment.
//!
//! Each put succeeds, and no garbage collection runs. The model `objects` has bad puts and garbage
//! collection.

mod leader;
mod start;

use super::bucket::{record_backup, restore};
use super::explore::{Protocol, only_if};
use super::metas::{MetaId, Metas};
use leader::{Decisions, decide};
use metad_core::{Command, Meta};
use seamlog_wire::bucket::ObjectName;
use seamlog_wire::compaction::CompactionOrder;
use seamlog_wire::{Offset, RangeId, SegmentId};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::rc::Rc;

const RANGE: RangeId = RangeId(1);
/// The key of each record, by its offset. The second output has the only `a` that a compaction
/// keeps, so the first output alone cannot stand for the first input.
const KEYS: &[u8] = b"abacbdce";
/// No run needs this many commands.
const MAX_VERSION: u64 = 50;

/// The offset of the newest record of each key.
type Keys = BTreeMap<char, u64>;

/// What the nodes have done.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Work {
    /// The objects in the bucket.
    objects: BTreeSet<ObjectName>,
    /// The order whose outputs the compactor has.
    built: Option<CompactionOrder>,
    /// The offset at which those outputs end.
    built_end: Offset,
}

#[derive(Clone, Default, Hash)]
pub struct State {
    meta: MetaId,
    work: Work,
    /// The proposed commit of uploads.
    commit: Option<Command>,
    /// The proposed step of the compaction.
    compaction: Option<Command>,
    /// The state in the newest backup.
    backup: MetaId,
    /// The keys that any backup so far has had in the bucket.
    saved: Keys,
}

/// `Burn` is the only fault.
#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// The running put with this index ends, and the other node reads the object back.
    Put(usize),
    Build,
    ProposeCommit,
    ApplyCommit,
    /// The leader proposes the plan of the compaction, or its swap.
    ProposeCompaction,
    ApplyCompaction,
    PutBackup,
    /// All disks burn, and an operator restores the newest backup. That ends the run, so the step
    /// leads to no new state.
    Burn,
}

/// The model. It has only its bound and caches, which all states share.
pub struct Swaps {
    inputs: u64,
    metas: Metas,
    decisions: HashMap<(MetaId, Work), Rc<Decisions>>,
    /// The state that each backup is restored to, or the panic of its bootstrap.
    restores: HashMap<MetaId, Result<Meta, String>>,
}

impl Protocol for Swaps {
    type State = State;
    type Step = Step;

    fn start(&mut self) -> State {
        let backup = self.metas.after(start::bootstrap(self.inputs + 1));
        let first = self.metas.get(backup);
        let mut meta = backup;
        let recorded = self.metas.apply(&mut meta, record_backup(&first, &first));
        recorded.expect("metad takes it");
        State {
            meta,
            backup,
            ..State::default()
        }
    }

    fn steps(&self) -> [Vec<Step>; 2] {
        use Step::*;
        let uploads = [Put(0), Put(1), Put(2), Put(3), ProposeCommit, ApplyCommit];
        let others = [Build, ProposeCompaction, ApplyCompaction, PutBackup];
        [[&uploads[..], &others].concat(), vec![Burn]]
    }

    fn take(&mut self, state: &mut State, step: Step) -> Option<()> {
        let meta = self.metas.get(state.meta);
        assert!(meta.version() < MAX_VERSION, "liveness: commands never end");
        match step {
            Step::Put(index) => {
                let name = *self.decisions(state).puts.get(index)?;
                state.work.objects.insert(name);
            }
            Step::Build => {
                let order = self.decisions(state).build.clone()?;
                state.work.built_end = Offset(offsets_of(&meta, order.outputs.last()?.0).end);
                state.work.built = Some(order);
            }
            Step::ProposeCommit => {
                only_if(state.commit.is_none())?;
                state.commit = Some(self.decisions(state).commit.clone()?);
            }
            Step::ProposeCompaction => {
                only_if(state.compaction.is_none())?;
                state.compaction = Some(self.decisions(state).compaction.clone()?);
            }
            // A refusal ends a proposal too.
            Step::ApplyCommit => _ = self.metas.apply(&mut state.meta, state.commit.take()?),
            Step::ApplyCompaction => {
                _ = self.metas.apply(&mut state.meta, state.compaction.take()?)
            }
            Step::PutBackup => {
                state.backup = state.meta;
                for (key, offset) in state.work.keys_in_bucket(&meta) {
                    let newest = state.saved.entry(key).or_default();
                    *newest = offset.max(*newest);
                }
            }
            Step::Burn => self.check_restore(state),
        }
        Some(())
    }

    /// The newest backup has the swap, and the bucket has all sealed segments of its chain.
    fn is_goal(&self, state: &State) -> bool {
        let backup = self.metas.get(state.backup);
        let sealed = backup.chain(RANGE).count() - 1;
        backup.clean_offset(RANGE) > Offset(0) && state.work.stored(&backup).count() == sealed
    }
}

impl Swaps {
    /// The compaction has this many inputs, and as many outputs.
    pub fn new(inputs: u64) -> Swaps {
        Swaps {
            inputs,
            metas: Metas::with_versions(),
            decisions: HashMap::new(),
            restores: HashMap::new(),
        }
    }

    fn decisions(&mut self, state: &State) -> Rc<Decisions> {
        let meta = self.metas.get(state.meta);
        let entry = self.decisions.entry((state.meta, state.work.clone()));
        (entry.or_insert_with(|| decide(&meta, &state.work).into())).clone()
    }

    /// A bootstrap that panics brings no key back.
    fn check_restore(&mut self, state: &State) {
        let backup = self.metas.get(state.backup);
        let entry = self.restores.entry(state.backup);
        let restored = entry.or_insert_with(|| crate::panics::catch(|| restore(&backup)));
        let keys = restored.as_ref().map(|it| state.work.keys_in_bucket(it));
        let has_all = |keys: &Keys| state.saved.iter().all(|it| keys.get(it.0) >= Some(it.1));
        assert!(
            keys.as_ref().is_ok_and(has_all),
            "B5: backups have had the keys {:?} in the bucket, and the restore gives {keys:?}",
            state.saved
        );
    }
}

impl Work {
    fn has_built(&self, id: SegmentId) -> bool {
        let mut outputs = self.built.iter().flat_map(|order| &order.outputs);
        outputs.any(|(output, _)| *output == id)
    }

    /// Iterates over the front of the chain of `meta`, as far as the bucket has its objects.
    fn stored(&self, meta: &Meta) -> impl Iterator<Item = SegmentId> {
        meta.chain(RANGE).take_while(|id| {
            let name = meta.segment(*id).as_ref().and_then(ObjectName::of);
            name.is_some_and(|name| self.objects.contains(&name))
        })
    }

    /// Returns the keys that a reader of `meta` gets from the bucket alone.
    fn keys_in_bucket(&self, meta: &Meta) -> Keys {
        let mut keys = Keys::new();
        for id in self.stored(meta) {
            let is_output = self.has_built(id);
            for offset in offsets_of(meta, id) {
                let key = KEYS[offset as usize];
                let mut later = offset + 1..self.built_end.0;
                if !(is_output && later.any(|it| KEYS[it as usize] == key)) {
                    keys.insert(key.into(), offset);
                }
            }
        }
        keys
    }
}

fn offsets_of(meta: &Meta, id: SegmentId) -> Range<u64> {
    let state = meta.segment(id).expect("the model deletes nothing").state;
    let ends = state.start().zip(state.decision());
    let (start, decision) = ends.expect("the segment is sealed");
    start.0..decision.end.0
}
