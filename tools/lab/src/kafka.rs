//! Chooses the ports of the routers' Kafka listeners.
//!
//! The first router gets Kafka's usual port, and moves to a free one when another process has taken
//! it.

use crate::{Lab, LabRole, Process, Topology, files::write_toml, netns, ports};
use anyhow::Result;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};

/// The address at which Kafka's clients and tools expect a local broker.
pub const USUAL_ADDR: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9092);

impl Topology {
    /// The addresses of the routers' Kafka listeners, oldest first.
    pub fn kafka_addrs(&self) -> Vec<SocketAddr> {
        self.services.iter().filter_map(|one| one.kafka).collect()
    }

    /// Gives an address to each router without one. With `usual`, the first gets [`USUAL_ADDR`].
    pub(crate) fn add_kafka_addrs(&mut self, lab: &Lab, mut usual: bool) -> Result<()> {
        let mut taken = self.addresses();
        for service in &mut self.services {
            if service.role == LabRole::Router && service.kafka.is_none() {
                service.kafka = Some(match self.netns {
                    Some(_) => netns::address(service.role, service.id, USUAL_ADDR.port()),
                    None if usual => USUAL_ADDR,
                    None => ports::take(lab, &mut taken)?,
                });
                usual = false;
            }
        }
        Ok(())
    }
}

impl Lab {
    /// Claims [`USUAL_ADDR`] if the topology gives it to a router, which must be stopped. Moves
    /// that router to a free port if the address is taken, and says so on standard error.
    ///
    /// Keep the result until the router listens. It holds the UDP port of the same number, so that
    /// two clusters that start at once do not both find the address free.
    pub(crate) fn claim_usual_kafka_addr(&self) -> Result<Option<UdpSocket>> {
        let mut topology = self.topology()?;
        let mut services = topology.services.iter_mut();
        let Some(router) = services.find(|one| one.kafka == Some(USUAL_ADDR)) else {
            return Ok(None);
        };
        let claim = UdpSocket::bind(USUAL_ADDR).ok();
        if claim.is_some() && TcpListener::bind(USUAL_ADDR).is_ok() {
            return Ok(claim);
        }
        router.kafka = None;
        topology.add_kafka_addrs(self, false)?;
        self.write_service_files(&topology)?;
        write_toml(&self.topology_file(), &topology)?;
        eprintln!(
            "another process has {USUAL_ADDR}, so this cluster serves Kafka clients at {} from \
             now on",
            topology.kafka_addrs()[0]
        );
        Ok(None)
    }

    /// Like [`Lab::claim_usual_kafka_addr`], if the address belongs to the stopped `process`.
    /// Updates `process` if it moves.
    pub(crate) fn claim_kafka_addr_of(&self, process: &mut Process) -> Result<Option<UdpSocket>> {
        if process.service.as_ref().and_then(|one| one.kafka) != Some(USUAL_ADDR) {
            return Ok(None);
        }
        let claim = self.claim_usual_kafka_addr()?;
        *process = self.select(&process.name)?.remove(0);
        Ok(claim)
    }
}
