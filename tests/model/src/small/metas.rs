//! Numbers the states of metad that a model meets, so that its own states stay small.

use metad_core::{Command, Meta, Registration};
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::{Incarnation, NodeId, SegmentId, TopicId};
use std::collections::HashMap;
use std::rc::Rc;

/// The first segment of the topic.
pub const SEGMENT: SegmentId = SegmentId(1);
pub const TOPIC: TopicId = TopicId(1);

/// The number of a state in [`Metas`]. States that differ only in their version share one, unless
/// the model has asked for versions.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct MetaId(u32);

#[derive(Default)]
pub struct Metas {
    keeps_versions: bool,
    /// Indexed by [`MetaId`].
    states: Vec<Rc<Meta>>,
    ids: HashMap<Rc<Meta>, MetaId>,
    /// The result of each command that was applied to a state; `None` if it was refused.
    results: HashMap<(MetaId, Command), Option<MetaId>>,
}

impl Metas {
    /// For a model whose commands compare versions. It must bound the number of its commands.
    pub fn with_versions() -> Metas {
        Metas {
            keeps_versions: true,
            ..Metas::default()
        }
    }

    /// Returns the state of a new cluster after `commands`. Panics if one is refused.
    pub fn after(&mut self, commands: impl IntoIterator<Item = Command>) -> MetaId {
        let mut meta = Meta::default();
        for command in [Command::BeginTerm { tag: 1 }].into_iter().chain(commands) {
            let outcome = meta.apply(&command).outcome;
            assert!(outcome.refusal().is_none(), "{command:?}: {outcome:?}");
        }
        self.number(meta)
    }

    pub fn get(&self, id: MetaId) -> Rc<Meta> {
        self.states[id.0 as usize].clone()
    }

    /// Applies `command` to the state `id`, and sets `id` to the result. If metad refuses the
    /// command, returns `None` and leaves `id` as it is.
    pub fn apply(&mut self, id: &mut MetaId, command: Command) -> Option<()> {
        let key = (*id, command);
        let result = self.results.get(&key).copied().unwrap_or_else(|| {
            let mut meta = Meta::clone(&self.get(*id));
            let is_done = meta.apply(&key.1).outcome.refusal().is_none();
            let result = is_done.then(|| self.number(meta));
            *self.results.entry(key).or_insert(result)
        });
        result.map(|next| *id = next)
    }

    pub fn number(&mut self, mut meta: Meta) -> MetaId {
        if !self.keeps_versions {
            meta.forget_version();
        }
        *self.ids.entry(Rc::new(meta)).or_insert_with_key(|meta| {
            self.states.push(meta.clone());
            MetaId(self.states.len() as u32 - 1)
        })
    }
}

/// Returns the registration of a node from a blank disk, in a zone of its own.
pub fn registration(id: NodeId, incarnation: Incarnation) -> Registration {
    let name = format!("segd-{}", id.0);
    Registration {
        id,
        addr: format!("{name}:1"),
        zone: name.clone(),
        name,
        incarnation,
        ..Registration::default()
    }
}

/// Returns the settings for one range with an ack quorum of 2, or of 1 for a single replica.
pub fn topic_config(replicas: u8) -> TopicConfig {
    TopicConfig {
        replicas,
        ack_quorum: replicas.min(2),
        ranges: 1,
        ..TopicConfig::default()
    }
}

/// Returns the command that creates the topic, with [`SEGMENT`] on `nodes`.
pub fn create_topic(nodes: &[NodeId]) -> Command {
    Command::CreateTopic {
        id: TOPIC,
        name: "t".into(),
        config: topic_config(nodes.len() as u8),
        placements: vec![nodes.to_vec()],
        owner: None,
    }
}
