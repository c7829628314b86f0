//! The quorum sizes of a segment.

/// A segment's replica count and ack quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Quorum {
    pub replicas: usize,
    /// Number of replicas that must hold a record before it is acknowledged.
    pub ack: usize,
}

impl Quorum {
    /// Returns how many replicas of a candidate must exist before a roll may choose it: the larger
    /// of `ack` and [`Self::recovery`], so that it can be both written and recovered.
    pub fn open(self) -> usize {
        self.ack.max(self.recovery())
    }

    /// Returns `replicas - ack + 1`: how many replicas a recovery must fence so that they overlap
    /// every ack quorum.
    pub fn recovery(self) -> usize {
        self.replicas - self.ack + 1
    }
}

#[cfg(test)]
mod tests {
    use super::Quorum;

    #[test]
    fn the_recovery_quorum_overlaps_every_ack_quorum() {
        for (replicas, ack, open, recovery) in [
            (1, 1, 1, 1),
            (3, 2, 2, 2),
            (3, 3, 3, 1),
            (5, 2, 4, 4),
            (5, 3, 3, 3),
        ] {
            let quorum = Quorum { replicas, ack };
            assert_eq!((quorum.open(), quorum.recovery()), (open, recovery));
        }
    }
}
