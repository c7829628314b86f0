//! Explains in a sentence why a roll or recovery started, and why the head switched.

use seamlog_wire::meta::RollReason::{
    DiskSpace, Drain, Expiry, Load, Operator, ReplicaCount, ReplicaLost, Retention,
};
use seamlog_wire::roll::MarkBasis::{AtOpen, Floor, Lead, Off, Unmeasured};
use seamlog_wire::roll::RollCause::{Age, Asked, Bytes, Records};
use seamlog_wire::roll::{Announcement, RecoveryCause, RecoveryStats, RollRecord, RollStats};
use seamlog_wire::units;

const MOVED: &str = "moved for load: its nodes were busier than others";

/// Says what caused the recovery, or else why the primary asked for a successor when it did, or
/// that it never asked.
pub fn started(roll: &RollRecord) -> String {
    let is_move = roll.stats.switched_by == Some(Asked(Load));
    match (&roll.recovery, &roll.stats.announced) {
        (Some(recovery), _) => recovered(recovery),
        // When metad moves a head for load, the successor may be ready before the primary asks for
        // one.
        (None, asked) if is_move && asked.is_none_or(|it| it.cause != Asked(Load)) => {
            MOVED.to_owned()
        }
        (None, Some(announcement)) => announced(announcement),
        (None, None) => "not announced: the primary did not ask for a successor".to_owned(),
    }
}

fn announced(figures: &Announcement) -> String {
    let amount = match figures.cause {
        Records => |records| units::count(records, "record"),
        Age => units::millis,
        Bytes | Asked(_) => units::bytes_rough,
    };
    let size = format!("at {} of {}", amount(figures.fill), amount(figures.hard));
    let rate = match figures.cause {
        Asked(Operator) => return format!("asked for by hand, {size}"),
        Asked(Drain) => return format!("one of its nodes is drained: asked for {size}"),
        Asked(Retention) => return format!("an age limit needed it: asked for {size}"),
        Asked(ReplicaLost) => return format!("a replica was lost: asked for {size}"),
        Asked(DiskSpace) => return format!("a disk has little room: asked for {size}"),
        Asked(ReplicaCount) => return format!("the replica count changed: asked for {size}"),
        Asked(Load) => return format!("{MOVED}, {size}"),
        Asked(Expiry) => return format!("metad checked whether the topic is in use, {size}"),
        Age => String::new(),
        Bytes | Records => format!("{}/s x ", amount(figures.rate_per_s)),
    };
    let mark = amount(figures.mark);
    let lead = amount(figures.lead);
    let latency = as_millis(figures.roll_latency_us);
    let mut product = format!("{rate}{latency} of roll latency x {}", figures.safety);
    if figures.basis == Unmeasured {
        product += " (assumed: no roll was measured yet)";
    }
    let small = match (figures.cause, figures.rate_per_s) {
        (Bytes | Records, 0) => "the write rate was very low, or not measured yet".to_owned(),
        _ => format!("{product} is only {lead}"),
    };
    let minimum = format!("the minimum lead of a tenth, because {small}");
    let reason = match figures.basis {
        Lead | Unmeasured if figures.lead >= figures.hard => {
            format!("at once, because {product} is {lead}, more than the whole segment")
        }
        Unmeasured if figures.hard.saturating_sub(figures.mark) > figures.lead => minimum,
        Lead | Unmeasured => format!("{lead} before the hard cap, for {product}"),
        Floor => minimum,
        AtOpen => "anticipation = at-open: as soon as the segment was open".to_owned(),
        Off => "anticipation = off: not before the hard cap".to_owned(),
    };
    format!("announced {size}, soft mark {mark}: {reason}")
}

/// Says why the head switched, whether a successor was ready, and how many appends waited. Empty if
/// no cause is recorded.
pub fn switched(stats: &RollStats) -> String {
    let when = match stats.switched_by {
        None => return String::new(),
        Some(Bytes | Records) => "at the hard cap",
        Some(Age) => "at the maximum age",
        Some(Asked(_)) => "as soon as a successor was ready",
    };
    let overrun = units::bytes_rough(stats.overrun_bytes);
    let ready = match stats.not_ready {
        true => &format!("no successor was ready then: {overrun} written past the cap; "),
        false if matches!(stats.switched_by, Some(Asked(_))) => "",
        false => "a ready successor stood by; ",
    };
    let waited = units::count(stats.appends_waited, "append");
    format!("switched {when}; {ready}{waited} waited for a successor")
}

/// Says what the roll cost clients.
pub fn pause(roll: &RollRecord) -> String {
    match roll.pause {
        Some(it) => format!(
            "pause {}: the longest that an append took",
            as_millis(it.took_us)
        ),
        None => "no pause: no router has reported an append that met this roll".to_owned(),
    }
}

fn recovered(recovery: &RecoveryStats) -> String {
    let cause = match recovery.cause {
        Some(RecoveryCause::Suspect) => "its primary's disk hung, or others could not reach it",
        Some(RecoveryCause::Silent) => "its primary's node stopped sending heartbeats",
        Some(RecoveryCause::SessionBroken) => "its primary's node lost its session with metad",
        Some(RecoveryCause::Restarted) => "its primary's process was restarted",
        Some(RecoveryCause::DiskFailed) => "its primary's disk failed",
        Some(RecoveryCause::Stalled) => "a node reported that the segment made no progress",
        None => "the cause is unknown because metad's leader changed",
    };
    let epoch = recovery.epoch.0;
    let fenced = units::count(recovery.stats.promised.into(), "replica");
    let copied = units::count(recovery.stats.copied_records, "record");
    format!("recovered: {cause}; epoch {epoch}, {fenced} fenced, {copied} copied")
}

/// Formats microseconds as milliseconds with three decimals.
pub fn as_millis(us: u64) -> String {
    format!("{}.{:03} ms", us / 1000, us % 1000)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIGURES: Announcement = Announcement {
        cause: Bytes,
        basis: Lead,
        hard: 1 << 20,
        mark: 900 << 10,
        fill: 901 << 10,
        lead: 60 << 10,
        rate_per_s: 1 << 20,
        roll_latency_us: 20_000,
        safety: 3,
    };

    #[test]
    fn each_cause_and_basis_has_its_explanation() {
        let lead = "before the hard cap, for 1 MiB/s x 20.000 ms of roll latency x 3";
        for (cause, basis, part) in [
            (Bytes, Lead, lead),
            (Bytes, Floor, "the minimum lead of a tenth, because 1 MiB/s"),
            (Bytes, Unmeasured, "no roll was measured yet) is only"),
            (Bytes, AtOpen, "at-open"),
            (Bytes, Off, "not before the hard cap"),
            (Records, Lead, "records before the hard cap"),
            (Age, Floor, "because 20.000 ms of roll latency x 3 is only"),
            (Asked(Operator), Floor, "by hand"),
            (Asked(Drain), Floor, "drained"),
            (Asked(ReplicaLost), Floor, "a replica was lost"),
            (Asked(Load), Floor, "moved for load"),
        ] {
            let text = announced(&Announcement {
                cause,
                basis,
                ..FIGURES
            });
            assert!(text.contains(part), "{cause:?} {basis:?}: {text}");
        }
    }

    #[test]
    fn a_move_is_named_whenever_its_successor_was_prepared() {
        for announced in [None, Some(FIGURES)] {
            let mut roll = RollRecord::default();
            (roll.stats.announced, roll.stats.switched_by) = (announced, Some(Asked(Load)));
            assert_eq!(started(&roll), MOVED);
        }
    }

    #[test]
    fn a_rate_of_zero_is_explained_without_a_product() {
        let text = announced(&Announcement {
            basis: Floor,
            rate_per_s: 0,
            lead: 0,
            ..FIGURES
        });
        assert!(text.ends_with("very low, or not measured yet"), "{text}");
    }

    #[test]
    fn a_lead_larger_than_the_segment_is_not_before_its_cap() {
        let lead = 2 << 20;
        let text = announced(&Announcement { lead, ..FIGURES });
        assert!(text.ends_with("is 2 MiB, more than the whole segment"));
        assert!(!text.contains("before"), "{text}");
    }
}
