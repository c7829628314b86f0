//! One state of the model: all actors, the network and the observed history.

use crate::config::ModelConfig;
use crate::ghost::Ghost;
use crate::layout::{
    EPOCHS, Layout, NEW, OLD, PRIMARY_NODE, REPLICAS, SPARE, START, SUCCESSORS, slot,
};
use crate::message::{MessageSet, Msg, Records};
use crate::metad::{Metad, MetadFacts};
use crate::shared::Shared;
use crate::site::{Completion, Site};
use seamlog_wire::meta::BeginRight;
use seamlog_wire::{Epoch, NodeId, Offset, SegmentId};
use segd_core::handoff::Handoff;
use segd_core::primary::Primary;
use segd_core::recovery::Agent;
use segd_core::replica::{Replica, WriteRequest};

/// The primary of the old segment.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct OldPrimary {
    /// The real primary's state: phase, offsets and acks.
    pub machine: Primary,
    /// The candidates that this primary knows.
    pub handoff: Handoff,
    /// The records that this primary has assigned, from `START` on.
    pub log: Records,
    /// Whether the primary has sent `Begin` to its successor.
    pub begin_sent: bool,
    /// 0, or 1 after a trap made the primary resume from a crash.
    pub restarts: u8,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ModelState {
    /// The old segment's replicas, indexed by node id minus 1. With two replicas, the last is
    /// unused.
    pub sites: [Shared<Site>; REPLICAS],
    /// The old primary, or `None` after its node has crashed or lost its disk. Only a trap (a
    /// deliberate bug) brings it back.
    pub writer: Option<Shared<OldPrimary>>,
    /// The primary of each successor, indexed by [`slot`]. `None` until metad prepares it.
    pub successors: [Option<Shared<Primary>>; SUCCESSORS],
    /// Each successor's view of the log from `START` on, indexed by [`slot`]: inherited records,
    /// then its own. Empty until it begins.
    pub logs: Shared<[Records; SUCCESSORS]>,
    /// The new segment's replicas. `None` unless the configuration is a chain, in which the new
    /// segment rolls too.
    pub new_replicas: Option<Shared<Vec<Replica>>>,
    /// The recovery agents, indexed by epoch minus 1. `None` before the appointment and after a
    /// crash.
    pub agents: [Option<Shared<Agent>>; EPOCHS],
    /// Bit `n` is set if the agent of epoch `n` has crashed and not resumed.
    pub crashed_agents: u8,
    pub metad: Shared<Metad>,
    /// A cache of `metad.facts()`: the recorded decisions, the latest epoch and the fate of the new
    /// segment.
    pub facts: MetadFacts,
    /// The messages sent so far. Delivery removes none, so each may arrive late, repeatedly or
    /// never.
    pub net: MessageSet,
    /// The records that producers have sent to the old primary and may retry. Stays empty if
    /// `config.producers` is 0.
    pub sent: Records,
    /// The history that the properties check.
    pub ghost: Shared<Ghost>,
    /// The number of crashes that may still happen.
    pub crashes_left: u8,
    /// The number of disks that may still be lost.
    pub disk_losses_left: u8,
}

/// Returns the primary of a segment that is open on all its replicas and not yet begun.
fn ready(layout: &Layout, segment: SegmentId) -> Primary {
    let spec = layout.spec(segment);
    let mut machine = Primary::new(&spec, layout.gate(segment));
    for node in spec.replicas {
        machine.opened(node);
    }
    machine
}

impl OldPrimary {
    /// Returns a primary with an empty log that knows the new segment as its candidate.
    pub fn new(machine: Primary, layout: &Layout) -> Self {
        let mut writer = OldPrimary {
            machine,
            handoff: Handoff::default(),
            log: Records::default(),
            begin_sent: false,
            restarts: 0,
        };
        writer.learn_candidate(layout, NEW);
        writer
    }

    /// Tells the primary that the candidate `segment` is open on all its replicas and answers
    /// pings. With `one_candidate`, the new segment does not answer, so it is never chosen.
    pub fn learn_candidate(&mut self, layout: &Layout, segment: SegmentId) {
        let spec = layout.spec(segment);
        let handoff = &mut self.handoff;
        let replicas = spec.replicas.len();
        handoff.update(segment, spec.attempt, spec.primary(), replicas, replicas);
        // With a limit of one candidate, the first candidate's primary is dead.
        handoff.answers(segment, !(layout.one_candidate && segment == NEW));
    }
}

impl ModelState {
    /// Returns the initial state: the old segment is open and empty, and its planned candidates are
    /// ready and have subscribed to its seal entry.
    pub fn initial(config: &ModelConfig) -> ModelState {
        let layout = &config.layout;
        let mut watchers = vec![(layout.spec(NEW).primary(), NEW)];
        if layout.release {
            watchers.push((layout.spec(SPARE).primary(), SPARE));
        }
        let mut sites = [(); REPLICAS].map(|()| Site::new(watchers.clone()));
        let mut machine = ready(layout, OLD);
        let begun = machine.begin(Some(layout.prior(OLD)), BeginRight::Primary, START);
        begun.expect("R13: the root's primary may begin the old segment");
        // The primary's own replica has already stored the start.
        let request = WriteRequest {
            epoch: Epoch::PRIMARY,
            start: START,
            base: START,
            next: START,
            seal: None,
        };
        sites[0].write(request, Records::default());
        if let Completion::Stored { stored, .. } = sites[0].synced(0)
            && let Some(stored) = stored
        {
            machine.stored(PRIMARY_NODE, stored.durable_end, stored.sealed);
        }
        let new_replicas = layout.chain.then(|| {
            let mut replica = Replica::new(NEW);
            replica.subscribe(layout.spec(SPARE).primary(), SPARE);
            Shared::new(vec![replica; layout.spec(NEW).replicas.len()])
        });
        let metad = if config.real_metad {
            Metad::real(layout)
        } else {
            Metad::Register(MetadFacts::default())
        };
        let mut net = MessageSet::default();
        if config.all_frames {
            let records = Records::default();
            net.insert(Msg::Replicate(Epoch::PRIMARY, START, records, None));
        }
        if layout.release && !layout.one_candidate {
            net.insert(Msg::SpareReady);
        }
        let mut state = ModelState {
            sites: sites.map(Shared::new),
            writer: Some(Shared::new(OldPrimary::new(machine, layout))),
            successors: Default::default(),
            logs: Shared::new(Default::default()),
            new_replicas,
            agents: [const { None }; EPOCHS],
            crashed_agents: 0,
            facts: metad.facts(),
            metad: Shared::new(metad),
            net,
            sent: Records::default(),
            ghost: Shared::new(Ghost::default()),
            crashes_left: config.crashes,
            disk_losses_left: config.lost_disks,
        };
        state.add_candidate(layout, NEW);
        if layout.has_spare() && !layout.one_candidate {
            state.add_candidate(layout, SPARE);
        }
        state
    }

    /// Creates the primary of `segment`, ready and not yet begun.
    pub fn add_candidate(&mut self, layout: &Layout, segment: SegmentId) {
        self.successors[slot(segment)] = Some(Shared::new(ready(layout, segment)));
    }

    /// Returns the primary of the successor with id `segment`, if metad has prepared it.
    pub fn successor(&self, segment: SegmentId) -> Option<&Primary> {
        self.successors[slot(segment)].as_deref()
    }

    /// Returns the start of the successor with id `segment`, if it has been begun.
    pub fn start_of(&self, segment: SegmentId) -> Option<Offset> {
        self.successor(segment)?.start()
    }

    pub fn site(&self, node: NodeId) -> &Site {
        &self.sites[node.0 as usize - 1]
    }

    /// Returns the agent of `epoch` if it runs. Panics for epoch 0.
    pub fn agent(&self, epoch: Epoch) -> Option<&Agent> {
        self.agents[epoch.0 as usize - 1].as_deref()
    }

    /// Returns the record at `offset` from each disk of the old segment that has one.
    pub fn copies_at(&self, offset: Offset) -> impl Iterator<Item = u8> {
        self.sites.iter().filter_map(move |it| it.record(offset))
    }

    /// Returns (the number of disks that hold `record` at `offset`, the number of lost disks).
    pub fn holders(&self, offset: Offset, record: u8) -> (usize, usize) {
        let holds = self.copies_at(offset).filter(|it| *it == record).count();
        (holds, self.sites.iter().filter(|site| site.lost).count())
    }
}
