//! The three kinds of server, with their names and ports.

use seamlog_transport::Role;
use seamlog_transport::config::{METAD_PORT, ROUTER_PORT, SEGD_PORT};
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// A kind of server. It prints as the name of its program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Tier {
    Metad,
    Segd,
    Router,
}

impl Tier {
    pub const ALL: [Tier; 3] = [Tier::Metad, Tier::Segd, Tier::Router];

    pub(crate) fn role(self) -> Role {
        match self {
            Tier::Metad => Role::Metad,
            Tier::Segd => Role::Segd,
            Tier::Router => Role::Router,
        }
    }

    pub(crate) fn port(self) -> u16 {
        match self {
            Tier::Metad => METAD_PORT,
            Tier::Segd => SEGD_PORT,
            Tier::Router => ROUTER_PORT,
        }
    }

    pub(crate) fn metrics_port(self) -> u16 {
        match self {
            Tier::Metad => 7202,
            Tier::Segd => 7201,
            Tier::Router => 7200,
        }
    }
}

impl fmt::Display for Tier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.role().as_str())
    }
}

impl FromStr for Tier {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Tier, Self::Err> {
        let found = Tier::ALL
            .into_iter()
            .find(|tier| tier.role().as_str() == name);
        found.ok_or("write metad, segd or router")
    }
}
