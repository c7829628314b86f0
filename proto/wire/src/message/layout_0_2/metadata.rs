//! The layouts of registrations, reports, heartbeats and orders.

use super::{Layout, enums, structs};
use crate::copies::{CopyOrder, CopyState, Digest, FailedRepair, Inventory, Repair};
use crate::identity::{Admission, HistoryPoint, Lineage, Verdict};
use crate::ids::{Incarnation, TraceContext};
use crate::meta::RollReason;
use crate::report::Report;
use crate::roll::{AgentStats, Announcement, GateStats, MarkBasis, RollCause, RollStats};
use crate::space::{DiskSpace, SpaceLevel, SpaceReport};

structs! {
    Incarnation { 0 }
    TraceContext { trace_id, span_id, flags }
    RollStats {
        announce_to_ready_us, ready_to_switch_us, switch_wait_us, seal_us, begin_us, not_ready,
        appends_waited, overrun_bytes, soft_mark_bytes, bytes, rate_bytes_per_s, record_after_us,
        announced, switched_by
    }
    Announcement { cause, basis, hard, mark, fill, lead, rate_per_s, roll_latency_us, safety }
    GateStats { gate_us, first_append_us, first_commit_us, first_delivery_us }
    AgentStats { fence_us, begin_us, safe_us, promised, copied_records, bytes }
    Inventory {
        copies, complete, repairing, failed, verifying, lagging, silent_peers, repair_bytes_per_s,
        disk_bytes; load, compactor, bucket
    }
    Digest { 0 }
    FailedRepair { segment, holes, patched }
    Repair { segment, sources, digest, holes }
    SpaceReport { disk, largest }
    DiskSpace { level, total_bytes, full_in_s }
    Verdict { create_from, lost_below }
    HistoryPoint { cluster, lineage, term_tag, version }
    Lineage { number, tag }
}

enums! {
    Report {
        0 SoftMark { segment, bytes, end, rate_bytes_per_s, soft_mark_bytes, attempt, trace },
        1 Ready { segment, open_on, incarnation },
        2 Sealed { segment, start, end, next, stats },
        3 GateOpened { segment, gate },
        4 Released { segment },
        5 Reclaimed { segment, node },
        6 Stalled { segment },
        7 Undecidable { segment, epoch, corrupt },
        8 Recovered { segment, epoch, end, next, stats },
        9 Disputed { segment },
        10 Shortened { segment, committed },
    }
    RollCause { 0 Bytes, 1 Records, 2 Age, 3 Asked(it) }
    RollReason {
        0 Operator, 1 Drain, 2 ReplicaLost, 3 ReplicaCount, 4 Retention, 5 Expiry, 6 DiskSpace
    }
    MarkBasis { 0 Lead, 1 Floor, 2 Unmeasured, 3 AtOpen, 4 Off }
    CopyState { 0 Open, 1 Closed(it), 2 Corrupt, 3 Absent }
    CopyOrder {
        0 Repair(it),
        1 DeleteSpare { segment, holders_version },
        2 DeleteDiscarded { segment },
        3 Verify(it),
    }
    SpaceLevel { 0 Ok, 1 Low, 2 Full }
    Admission {
        0 Admitted { verdict, at },
        1 Outdated { current },
        2 RolledBack { synced },
        3 BootstrappedAgain { at },
    }
}
