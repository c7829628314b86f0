//! Two small files in the data directory: the node's last incarnation, and the disk's birth, which
//! says since when this disk has been in use (ADR 12). Both are lost with the disk, by design.

use anyhow::Context;
use seam_journal::{Disk, whole};
use seam_wire::{Incarnation, SegmentId};
use std::time::{SystemTime, UNIX_EPOCH};

const INCARNATION: &str = "incarnation";
const BIRTH: &str = "founded";

/// Chooses and durably stores this process's incarnation: the wall clock in microseconds, or the
/// stored number plus one if that is higher.
pub fn next_incarnation(home: &dyn Disk) -> anyhow::Result<Incarnation> {
    let last = read(home, INCARNATION)?.unwrap_or(0);
    let clock = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_micros());
    let next = u64::try_from(clock).unwrap_or(0).max(last + 1);
    write(home, INCARNATION, next)?;
    Ok(Incarnation(next))
}

/// Returns the disk's birth: the first segment planned after this disk came into use. A lost
/// earlier disk may have held lower segments. `None` on a new disk.
pub fn read_birth(home: &dyn Disk) -> anyhow::Result<Option<SegmentId>> {
    Ok(read(home, BIRTH)?.map(SegmentId))
}

/// Durably stores the disk's birth (see [`read_birth`]).
pub fn write_birth(home: &dyn Disk, first: SegmentId) -> anyhow::Result<()> {
    write(home, BIRTH, first.0)
}

fn read(home: &dyn Disk, name: &str) -> anyhow::Result<Option<u64>> {
    let Some(text) = whole::read(home, name).with_context(|| format!("cannot read {name}"))? else {
        return Ok(None);
    };
    let number = String::from_utf8_lossy(&text).trim().parse().map(Some);
    number.with_context(|| format!("the file {name} is damaged: it must hold one number"))
}

fn write(home: &dyn Disk, name: &str, number: u64) -> anyhow::Result<()> {
    whole::replace(home, name, &[number.to_string().as_bytes()])
        .with_context(|| format!("cannot write {name}"))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use seam_journal::sim::SimDisk;

    #[test]
    fn incarnations_rise_and_the_birth_is_stored() {
        let home = SimDisk::new(1);
        let first = next_incarnation(&home).unwrap();
        assert!(next_incarnation(&home).unwrap() > first);
        assert_eq!(read_birth(&home).unwrap(), None);
        write_birth(&home, SegmentId(7)).unwrap();
        assert_eq!(read_birth(&home).unwrap(), Some(SegmentId(7)));
    }

    #[test]
    fn the_error_names_a_damaged_file() {
        let home = SimDisk::new(1);
        whole::replace(&home, BIRTH, &[b"soon"]).unwrap();
        let error = read_birth(&home).unwrap_err().to_string();
        assert!(error.contains("founded is damaged"), "{error}");
    }
}
