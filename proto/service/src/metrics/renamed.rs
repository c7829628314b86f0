//! The names that metrics had in 0.3.0. A registry shows each of them under both names, until the
//! next release.

/// Each new name with its old one, without the program's prefix.
const RENAMED: &[(&str, &str)] = &[
    ("compaction_read_bytes", "build_read_bytes"),
    ("compaction_written_bytes", "build_written_bytes"),
    ("compactions", "compaction_passes"),
    ("compactions_failed", "builds_failed"),
    ("corruption_found", "damage_found"),
    ("hanging_transaction_aborts", "stray_aborts"),
    ("repair_bytes", "fill_bytes"),
    ("repair_mismatches", "fill_mismatches"),
    ("repair_served_bytes", "fill_served_bytes"),
    ("repair_tables_rebuilt", "fill_tables_rebuilt"),
    ("repairs", "fills"),
    ("repairs_failed", "fills_failed"),
];

pub(super) fn old_name(name: &str) -> Option<&'static str> {
    RENAMED.iter().find(|it| it.0 == name).map(|it| it.1)
}
