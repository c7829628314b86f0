//! The registry of the routers that serve Kafka clients (ADR 58).
//!
//! It is empty below format level 3. While it is unused, snapshots and the watch leave it out.

use super::{CommandResult, Meta};
use crate::{Outcome, Refusal};
use seamlog_wire::codec::{LEVEL_OF_0_2, LEVEL_OF_0_4};
use seamlog_wire::routers::{KafkaListener, RouterRegistration, RouterView};
use serde::{Deserialize, Serialize};

/// The most routers in the registry. Each connects to all others.
const MAX_ROUTERS: usize = 256;
/// The longest name or address: a DNS name with a port.
const MAX_TEXT_BYTES: usize = 260;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Routers {
    /// The highest broker id so far, or 0. The id of a removed router is not used again.
    last_id: u32,
    /// Ordered by id.
    views: Vec<RouterView>,
}

impl Routers {
    /// Returns whether no router has ever registered.
    pub(super) fn is_unused(&self) -> bool {
        self.last_id == 0
    }
}

impl Meta {
    /// Returns the registered routers, ordered by id.
    pub fn routers(&self) -> &[RouterView] {
        &self.routers.views
    }

    pub(crate) fn has_router(&self, name: &str) -> bool {
        self.routers().iter().any(|router| router.name == name)
    }

    /// Refuses a registration below format level 3, or beyond the registry's bounds.
    pub(crate) fn check_router(&self, new: &RouterRegistration) -> Result<(), Refusal> {
        let fits = |text: &String| (1..=MAX_TEXT_BYTES).contains(&text.len());
        let further = new.listeners.iter().flat_map(|it| [&it.name, &it.host]);
        let mut texts = further.chain([&new.name, &new.addr, &new.kafka_host]);
        let is_full =
            self.routers().len() >= MAX_ROUTERS || self.routers.last_id >= i32::MAX as u32;
        let why = if self.format_level.number < LEVEL_OF_0_2 {
            "Kafka clients need format level 3; run `seam cluster finish-upgrade`"
        } else if self.format_level.number < LEVEL_OF_0_4 && !new.listeners.is_empty() {
            "further Kafka listeners need format level 5; run `seam cluster finish-upgrade`"
        } else if new.listeners.len() > KafkaListener::MAX {
            "it has too many Kafka listeners; correct its settings"
        } else if !texts.all(fits) {
            "its name or an advertised address is empty or too long; correct its settings"
        } else if is_full && !self.has_router(&new.name) {
            "the registry is full; forget former routers with `seam routers remove`"
        } else {
            return Ok(());
        };
        Err(Refusal::BadRouter(why))
    }

    pub(super) fn register_router(&mut self, new: &RouterRegistration) -> CommandResult {
        self.check_router(new)?;
        let Routers { last_id, views } = &mut self.routers;
        if let Some(known) = views.iter_mut().find(|known| known.name == new.name) {
            let view = new.with_id(known.id);
            self.changed.routers = *known != view;
            *known = view;
        } else {
            *last_id += 1;
            views.push(new.with_id(*last_id));
            self.changed.routers = true;
        }
        Ok(Outcome::Done)
    }

    pub(super) fn remove_router(&mut self, name: &str) -> CommandResult {
        self.changed.routers = self.has_router(name);
        self.routers.views.retain(|router| router.name != name);
        Ok(Outcome::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Applied, Command, FormatLevel};
    use seamlog_wire::meta::MetaItem;

    fn upgraded() -> Meta {
        let mut meta = Meta::default();
        let number = LEVEL_OF_0_2;
        let release = "0.2.0".to_owned();
        meta.apply(&Command::RaiseLevel(FormatLevel { number, release }));
        meta
    }

    fn register(meta: &mut Meta, name: &str, kafka_port: u16) -> Applied {
        meta.apply(&Command::RegisterRouter(RouterRegistration {
            name: name.to_owned(),
            addr: "host:7000".to_owned(),
            kafka_host: "host".to_owned(),
            kafka_port,
            listeners: Vec::new(),
        }))
    }

    #[test]
    fn a_name_keeps_its_id_and_no_id_is_used_twice() {
        let mut meta = upgraded();
        register(&mut meta, "a", 1);
        register(&mut meta, "b", 2);
        assert!(register(&mut meta, "a", 1).items.is_empty());
        assert_eq!(register(&mut meta, "a", 7).items.len(), 1);
        let removed = meta.apply(&Command::RemoveRouter { name: "b".into() });
        assert_eq!(removed.items, [MetaItem::Routers(meta.routers().to_vec())]);

        let mut meta = Meta::restore(&meta.snapshot()).expect("a valid snapshot");
        let added = register(&mut meta, "c", 8);
        assert_eq!(added.items, meta.all_items());
        let listed = meta.routers().iter().map(|it| (it.id, it.kafka_port));
        assert_eq!(Vec::from_iter(listed), [(1, 7), (3, 8)]);
    }

    #[test]
    fn nothing_names_the_registry_before_the_upgrade_is_finished() {
        let mut meta = Meta::default();
        assert!(register(&mut meta, "a", 1).outcome.refusal().is_some());
        assert!(meta.all_items().is_empty());
        assert!(!String::from_utf8_lossy(&meta.snapshot()).contains("routers"));
    }

    #[test]
    fn further_listeners_wait_for_level_5() {
        let mut meta = upgraded();
        let command = Command::RegisterRouter(RouterRegistration {
            name: "a".to_owned(),
            addr: "host:7000".to_owned(),
            kafka_host: "host".to_owned(),
            kafka_port: 1,
            listeners: vec![KafkaListener {
                name: "outside".to_owned(),
                host: "far".to_owned(),
                port: 2,
            }],
        });
        assert!(meta.apply(&command).outcome.refusal().is_some());
        let number = LEVEL_OF_0_4;
        let release = "0.4.0".to_owned();
        meta.apply(&Command::RaiseLevel(FormatLevel { number, release }));
        meta.apply(&command);
        let router = &meta.routers()[0];
        assert_eq!(router.endpoint(Some("outside")), Some(("far", 2)));
        assert_eq!(router.endpoint(Some("other")), None);
    }

    #[test]
    fn a_full_registry_takes_only_known_names() {
        let mut meta = upgraded();
        for number in 0..=MAX_ROUTERS {
            register(&mut meta, &number.to_string(), 1);
        }
        assert_eq!(meta.routers().len(), MAX_ROUTERS);
        assert_eq!(register(&mut meta, "0", 2).outcome, Outcome::Done);
    }
}
