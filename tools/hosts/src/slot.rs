//! Names the unit, the files and the ports of each process on a host.

use crate::Tier;
use std::fmt;

/// The most nodes on one host. Their UDP ports stay below metad's port.
pub const MAX_NODES_PER_HOST: u16 = 32;
/// A host's second node serves its metrics at this port plus 2, and so on.
const MORE_METRICS_PORTS: u16 = 7210;

/// The place of one process on a host. It prints as the tier, or as `segd@2` for a second node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Slot {
    pub tier: Tier,
    /// Counts the host's processes of this tier from 1. Only segd has several, one for each disk.
    pub(crate) index: u16,
}

impl Slot {
    /// Iterates over all slots that a host can have.
    pub(crate) fn all() -> impl Iterator<Item = Slot> {
        Tier::ALL.into_iter().flat_map(|tier| {
            let count = if tier == Tier::Segd {
                MAX_NODES_PER_HOST
            } else {
                1
            };
            (1..=count).map(move |index| Slot { tier, index })
        })
    }

    /// Returns the name of its systemd unit.
    pub fn unit(self) -> String {
        format!("seamlog-{self}")
    }

    /// Returns the name of the settings file that the unit reads.
    pub(crate) fn file(self) -> String {
        format!("{self}.toml")
    }

    /// Returns the only folder to which the packaged unit may write.
    pub(crate) fn state_dir(self) -> String {
        format!("/var/lib/seamlog/{self}")
    }

    pub(crate) fn port(self) -> u16 {
        self.tier.port() + self.index - 1
    }

    pub(crate) fn metrics_port(self) -> u16 {
        match self.index {
            1 => self.tier.metrics_port(),
            index => MORE_METRICS_PORTS + index,
        }
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.index {
            1 => write!(f, "{}", self.tier),
            index => write!(f, "{}@{index}", self.tier),
        }
    }
}

#[cfg(test)]
#[test]
fn no_two_slots_share_a_port_or_a_file() {
    use std::collections::BTreeSet;
    let ports = Slot::all().flat_map(|slot| [slot.port(), slot.metrics_port()]);
    let ports = BTreeSet::from_iter(ports);
    assert_eq!(ports.len(), 2 * Slot::all().count());
    assert!(!ports.contains(&7203), "`seam metrics` has that port");
    let files = BTreeSet::from_iter(Slot::all().map(Slot::file));
    assert_eq!(files.len(), Slot::all().count());
}
