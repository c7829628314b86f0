//! The timeouts and memory limits of a node.

/// Times are in microseconds, sizes in bytes.
#[derive(Clone, Debug)]
pub struct NodeSettings {
    /// The most to which `report_later_us` grows while many reports wait.
    pub report_retry_us: u64,
    /// The delay before a report is repeated that metad answered with "not done yet".
    pub report_later_us: u64,
    /// The most reports that wait for their answer at once.
    pub reports_at_once: usize,
    /// The interval at which a roll is announced again while there is no usable candidate.
    pub announce_retry_us: u64,
    /// The interval at which the old primary pings its ready candidates. If one leaves three pings
    /// unanswered, the primary asks for another.
    pub ping_interval_us: u64,
    /// The interval at which `Open`, `SubscribeSeal` and a recovery's requests are repeated. A
    /// segment that has not begun repeats `SubscribeSeal` eight times more slowly.
    pub ask_retry_us: u64,
    /// The interval at which `Begin` and `TableRequest` are repeated.
    pub begin_retry_us: u64,
    /// How long a follower may make no progress before the primary probes it for lost messages.
    /// The wait doubles, up to eightfold, while the follower stays silent.
    pub resend_us: u64,
    /// How long a roll by age or request waits for a candidate that is open on all its replicas.
    /// After that, any ready candidate is chosen.
    pub full_patience_us: u64,
    /// The interval of the stall check. A primary reports `Stalled` if appends or its seal entry
    /// wait for a whole interval without a commit.
    pub stall_patience_us: u64,
    /// The delay between a segment's decision and its `Sealed` report. It keeps metad's commit from
    /// competing with the new segment's first records for disk and processor.
    pub record_delay_us: u64,
    /// The delay before a new segment's timings are reported, so that one report covers several.
    pub measures_delay_us: u64,
    /// How long the primary goes on sending to its followers after metad has sealed the segment.
    /// Repairs bring them the rest.
    pub catch_up_us: u64,
    /// An order to delete a surplus copy expires this long after the heartbeat that it answers.
    pub delete_order_us: u64,
    /// The time that a node with many filling segments tries to leave between two of its rolls.
    pub roll_spacing_us: u64,
    /// The interval of the idle check. A replica counts as idle after a whole one without a write.
    pub idle_us: u64,
    /// The bytes of batches that all primaries together cache for their followers. Older batches
    /// are read back from the store.
    pub recent_bytes: usize,
    /// The unconfirmed bytes that all primaries together send to followers. Each may always send
    /// one message.
    pub sent_bytes: usize,
    /// The primary stops sending a segment's records to a follower once this many bytes are
    /// unconfirmed. For a silent follower, the limit is `chunk_bytes`.
    pub follower_window_bytes: usize,
    /// The bytes of appends that all segments together hold back, before they begin or at their
    /// ceiling. Each may always hold one. Further appends get `Overloaded`.
    pub held_bytes: usize,
    /// The most bytes of written but uncommitted appends per segment. Further ones get
    /// `Overloaded`.
    pub unacked_bytes: usize,
    /// The size limit of one disk read or replication message. A single batch may exceed it.
    pub chunk_bytes: u32,
}

impl Default for NodeSettings {
    fn default() -> Self {
        NodeSettings {
            report_retry_us: 1_000_000,
            report_later_us: 100_000,
            reports_at_once: 32,
            announce_retry_us: 1_000_000,
            ping_interval_us: 200_000,
            ask_retry_us: 250_000,
            begin_retry_us: 50_000,
            resend_us: 500_000,
            full_patience_us: 500_000,
            stall_patience_us: 2_000_000,
            record_delay_us: 20_000,
            measures_delay_us: 500_000,
            catch_up_us: 5_000_000,
            delete_order_us: 2_000_000,
            roll_spacing_us: 1_000_000,
            idle_us: 3_000_000,
            recent_bytes: 64 << 20,
            sent_bytes: 128 << 20,
            follower_window_bytes: 8 << 20,
            held_bytes: 128 << 20,
            unacked_bytes: 64 << 20,
            chunk_bytes: 256 << 10,
        }
    }
}
