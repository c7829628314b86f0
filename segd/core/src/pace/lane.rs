//! The *lanes*, or kinds of background work, and the table of their rates. A new kind adds a row.

/// Routine transfers may go this fast without appends. A GiB then takes 16 seconds.
const ROUTINE_BYTES_PER_S: u64 = 64 << 20;

/// A kind of background work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// Clients read uncached records.
    Reads,
    /// The node repairs its own copies, or reads the inputs of a compaction.
    Repairs,
    /// The node sends batches for the repairs of other nodes.
    Serves,
    /// The node reads copies on the leader's order.
    Verifications,
    /// The node reads copies for the scrub, or to build a time index.
    Scans,
    /// The node uploads copies to the bucket, or reads objects in full.
    Transfers,
    /// Transfers for which nobody waits. A burst of them would follow each roll, so they have a
    /// ceiling even where they slow down none of the node's own appends.
    RoutineTransfers,
}

/// The operator's ceilings in bytes a second. `u64::MAX` sets none.
#[derive(Clone, Copy, Debug)]
pub struct Ceilings {
    pub reads: u64,
    /// The lanes `Repairs` and `Serves` each get this much.
    pub repairs: u64,
    pub verifications: u64,
}

/// While both classes wait, each gets half of the node's rate limit for background work, however
/// many lanes and tasks it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    /// A client waits for the work, so the node keeps each pause short, even if that exceeds the
    /// ceiling.
    Clients,
    /// No client waits for the work, so its tasks pause for as long as their ceiling needs.
    Upkeep,
}

/// The rates of one lane, in bytes a second.
pub(super) struct Row {
    pub class: Class,
    /// The lane's highest rate, even without appends.
    pub ceiling: u64,
    /// The rate that the lane may keep even while it slows appends down.
    pub least: u64,
}

impl Lane {
    pub(super) fn row(self, ceilings: Ceilings, appended_bytes_per_s: u64) -> Row {
        // Each byte goes up once and comes down twice, and uploads must outrun the writers.
        let transfers = 3 * appended_bytes_per_s;
        let (class, ceiling, least) = match self {
            // Readers must be faster than the writers, or they never catch up.
            Lane::Reads => (Class::Clients, ceilings.reads, 2 * appended_bytes_per_s),
            Lane::Repairs | Lane::Serves => (Class::Upkeep, ceilings.repairs, 0),
            Lane::Verifications => (Class::Upkeep, ceilings.verifications, 0),
            Lane::Scans => (Class::Upkeep, u64::MAX, 0),
            Lane::Transfers => (Class::Upkeep, u64::MAX, transfers),
            Lane::RoutineTransfers => {
                (Class::Upkeep, transfers.max(ROUTINE_BYTES_PER_S), transfers)
            }
        };
        Row {
            class,
            ceiling,
            least,
        }
    }
}
