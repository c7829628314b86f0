//! Drops packets with nftables rules on the bridge between the services' network namespaces. As
//! with a cut cable, the sender gets no error. Calls fail on a cluster made without `--netns`. A
//! `pattern` is a process name, a role or `all`.

use crate::{Lab, netns};
use anyhow::{Context, Result};

/// Which packets of a process a cut drops.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Direction {
    /// Packets to and from the process.
    #[default]
    Both,
    /// Packets to the process.
    In,
    /// Packets from the process.
    Out,
}

impl Lab {
    /// Drops the packets between the services that match `pattern` and `peers`, until
    /// [`Lab::heal`]. A peer is a pattern or `client`; an empty list means everybody.
    pub fn cut(&self, pattern: &str, peers: &[String], direction: Direction) -> Result<()> {
        let peers: Result<Vec<_>> = peers.iter().map(|peer| self.hosts(peer)).collect();
        let rules = cut_rules(&self.hosts(pattern)?, &peers?.join(", "), direction);
        self.add_rules(&rules)
    }

    /// Drops `percent` (0 to 100) of the packets to and from the services that match `pattern`, at
    /// random, until [`Lab::heal`].
    pub fn lose_packets(&self, pattern: &str, percent: f64) -> Result<()> {
        self.add_rules(&loss_rules(&self.hosts(pattern)?, percent))
    }

    /// Returns the IP addresses that `pattern` selects, separated by commas.
    fn hosts(&self, pattern: &str) -> Result<String> {
        if pattern == "client" {
            return Ok(netns::CLIENT_IP.to_string());
        }
        let processes = self.select(pattern)?.into_iter();
        let hosts = processes.filter_map(|process| Some(process.service?.listen.ip().to_string()));
        Ok(hosts.collect::<Vec<_>>().join(", "))
    }

    fn add_rules(&self, rules: &[String]) -> Result<()> {
        let prefix = self.topology()?.netns.context(
            "this cluster's links cannot be broken: start one with `seam dev up --netns` (as root, \
             in another --dir or after `seam dev down --wipe`)",
        )?;
        let add = |rule| format!("add rule bridge seam faults {rule};");
        nft(&prefix, &rules.iter().map(add).collect::<String>())
    }
}

fn cut_rules(hosts: &str, peers: &str, direction: Direction) -> Vec<String> {
    let rule = |own: &str, other: &str| match peers {
        "" => format!("ip {own} {{ {hosts} }} drop"),
        _ => format!("ip {own} {{ {hosts} }} ip {other} {{ {peers} }} drop"),
    };
    match direction {
        Direction::Both => vec![rule("saddr", "daddr"), rule("daddr", "saddr")],
        Direction::In => vec![rule("daddr", "saddr")],
        Direction::Out => vec![rule("saddr", "daddr")],
    }
}

fn loss_rules(hosts: &str, percent: f64) -> [String; 2] {
    let basis_points = (percent * 100.0).round();
    let draw = format!("numgen random mod 10000 < {basis_points} drop");
    // The rules do not overlap, so a packet between two of the hosts is at risk only once.
    [
        format!("ip saddr {{ {hosts} }} {draw}"),
        format!("ip saddr != {{ {hosts} }} ip daddr {{ {hosts} }} {draw}"),
    ]
}

/// Sends all packets of the cluster with this namespace prefix through an empty chain `faults`.
pub fn create_chains(prefix: &str) -> Result<()> {
    let hook =
        |name| format!("chain {name} {{ type filter hook {name} priority 0; jump faults; }};");
    let hooks = ["forward", "input", "output"].map(hook).concat();
    let table = format!("table bridge seam {{ chain faults {{ }}; {hooks} }}");
    nft(prefix, &table)
}

/// Ends all cuts and packet loss in the cluster with this namespace prefix.
pub fn heal(prefix: &str) -> Result<()> {
    nft(prefix, "flush chain bridge seam faults")
}

fn nft(prefix: &str, script: &str) -> Result<()> {
    netns::run(netns::nsenter(&netns::hub_path(prefix)).args(["nft", script])).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_goes_one_way_or_both_and_from_some_or_all() {
        let (outgoing, incoming) = ("ip saddr { a } drop", "ip daddr { a } drop");
        assert_eq!(cut_rules("a", "", Direction::Both), [outgoing, incoming]);
        assert_eq!(cut_rules("a", "", Direction::In), [incoming]);
        let to_peers = "ip saddr { a } ip daddr { b, c } drop";
        assert_eq!(cut_rules("a", "b, c", Direction::Out), [to_peers]);
    }

    #[test]
    fn packet_loss_draws_once_for_each_packet() {
        let rules = loss_rules("a", 12.5);
        let draw = "numgen random mod 10000 < 1250 drop";
        assert!(rules.iter().all(|rule| rule.ends_with(draw)), "{rules:?}");
        assert!(rules[1].contains("saddr != "), "{rules:?}");
    }
}
