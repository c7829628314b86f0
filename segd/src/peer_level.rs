//! Keeps messages from other nodes while those may run a release that cannot read them.

use seam_wire::codec::LEVEL_OF_0_2;
use seam_wire::msg::Peer;

/// Returns what the node may send for `msg` at the cluster's format level, which is 0 while it is
/// unknown. `None` means that the peer has to ask again.
pub fn for_level(msg: Peer, level: impl FnOnce() -> u32) -> Option<Peer> {
    let Peer::Testified { epoch, .. } = msg else {
        return Some(msg);
    };
    match level() {
        0 => None,
        level if level < LEVEL_OF_0_2 => Some(Peer::CannotAnswer { epoch }),
        _ => Some(msg),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seam_wire::{Epoch, SegmentId};
    use segd_core::replica::Replica;

    #[test]
    fn a_testimony_needs_level_3() {
        let (epoch, tail) = (Epoch(1), Replica::new(SegmentId(1)).tail());
        let msg = Peer::Testified { epoch, tail };
        let sent = [0, 2, 3].map(|level| for_level(msg.clone(), || level));
        assert_eq!(sent, [None, Some(Peer::CannotAnswer { epoch }), Some(msg)]);
    }
}
