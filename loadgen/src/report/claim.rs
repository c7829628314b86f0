//! A judged statement about a run, and the claims that several commands share.

use crate::measure::{integrity::Integrity, lateness::LATE_SHARE_MAX};
use crate::report::{contract::Environment, text};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One statement about a run, with the judgement and its evidence.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct JudgedClaim {
    /// A stable identifier, such as `generator_on_time`.
    pub name: String,
    /// The metadata round trip that the claim is about; `None` for the whole run.
    pub metad_rtt_ms: Option<u64>,
    pub holds: bool,
    /// Whether the run could neither confirm nor refute the claim. `holds` is then `false`.
    #[serde(default)]
    pub inconclusive: bool,
    /// The figures behind the judgement, for people.
    pub evidence: String,
    /// How often the events happened without which the claim proves nothing. `soak` adds them up.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub counts: BTreeMap<String, u64>,
}

impl JudgedClaim {
    /// Creates a conclusive claim about the whole run.
    pub fn new(name: &str, holds: bool, evidence: String) -> Self {
        JudgedClaim {
            name: name.to_owned(),
            metad_rtt_ms: None,
            holds,
            inconclusive: false,
            evidence,
            counts: BTreeMap::new(),
        }
    }

    /// Adds the number of some `events` to the counts and to the evidence.
    pub fn counting(mut self, events: &str, count: u64) -> Self {
        self.evidence += &format!("; {count} {events}");
        self.counts.insert(events.to_owned(), count);
        self
    }

    /// Claims that the application saw no errors, given that it saw `errors`.
    pub fn no_errors(errors: u64) -> Self {
        let evidence = format!("{errors} errors seen by the application");
        JudgedClaim::new("no_errors", errors == 0, evidence)
    }

    /// Claims that records were acked, all were delivered once and in order, and `errors` is 0.
    pub fn verified(name: &str, found: Integrity, errors: u64) -> Self {
        let (acked, read) = (found.records_acked, found.records_read);
        let evidence = format!(
            "{acked} acked, {read} read, {} lost, {} duplicated, {} out of order, {} gaps, \
             {} corrupt, {errors} errors",
            found.lost, found.duplicated, found.out_of_order, found.gaps, found.corrupt
        );
        JudgedClaim::new(name, found.is_clean() && acked > 0 && errors == 0, evidence)
    }

    /// Claims that the `audit` of a local cluster's files has passed, and had something to check.
    pub fn fully_replicated(audit: anyhow::Result<seam_lab::CopyAudit>) -> Self {
        let evidence = match &audit {
            Ok(found) => format!(
                "{} copies of {} sealed segments read from the disks, all complete and equal; \
                 {} spares, no other files",
                found.copies, found.segments, found.spares
            ),
            Err(error) => format!("{error:#}"),
        };
        let holds = audit.is_ok_and(|found| found.segments > 0);
        JudgedClaim::new("fully_replicated", holds, evidence)
    }

    /// Claims that at most 1 % of the records were submitted late. Always holds with `allow_late`.
    /// Lateness says nothing about the cluster, so it is inconclusive.
    pub fn generator_on_time(environment: &Environment, allow_late: bool) -> Self {
        let share = environment.generator_late_share;
        let evidence = format!(
            "{:.2} % of {} records submitted more than 1 ms late, the worst by {}{}",
            share * 100.0,
            environment.generator.records,
            text::duration(environment.generator.worst_us),
            if allow_late { " (allowed)" } else { "" }
        );
        let holds = allow_late || share <= LATE_SHARE_MAX;
        JudgedClaim::new("generator_on_time", holds, evidence)
            .excused_by(Some("the load was late".into()))
    }

    /// Makes a claim that holds inconclusive, if there is a `reason` why it could not have failed.
    pub(super) fn unless_blind(mut self, reason: Option<String>) -> Self {
        if let Some(reason) = reason.filter(|_| self.holds) {
            (self.holds, self.inconclusive) = (false, true);
            self.evidence += &format!("; {reason}");
        }
        self
    }

    /// Makes a failed claim inconclusive, if there is a `sign` that the machine was busy.
    pub(crate) fn excused_by(mut self, sign: Option<String>) -> Self {
        if let Some(sign) = sign.filter(|_| !self.holds && !self.inconclusive) {
            self.inconclusive = true;
            self.evidence = format!("machine busy: {sign}; {}", self.evidence);
        }
        self
    }

    /// Returns `holds`, `inconclusive` or `FAILS`.
    pub fn status(&self) -> &'static str {
        match (self.holds, self.inconclusive) {
            (true, _) => "holds",
            (false, true) => "inconclusive",
            (false, false) => "FAILS",
        }
    }
}

/// The exit status of a run in which no claim fails, but some are inconclusive.
pub const UNDECIDED: u8 = 3;

/// Returns 0 if all claims hold, 1 if one fails, and otherwise [`UNDECIDED`].
pub fn exit_status(claims: &[JudgedClaim]) -> u8 {
    let open = claims.iter().filter(|claim| !claim.holds);
    open.map(|claim| if claim.inconclusive { UNDECIDED } else { 1 })
        .min()
        .unwrap_or(0)
}

/// Formats the claims for the terminal: a heading, one line for each, and the [`tally`].
pub fn render(claims: &[JudgedClaim]) -> String {
    let mut out = "Claims\n".to_owned();
    for claim in claims {
        let at = claim.metad_rtt_ms.map(|ms| format!("[{ms} ms] "));
        let status = claim.status();
        let at = at.unwrap_or_default();
        out += &format!("  {status}  {at}{}: {}\n", claim.name, claim.evidence);
    }
    out + &tally(claims) + ".\n"
}

/// Says how many claims fail or are inconclusive, for example `All 5 claims hold`.
pub fn tally(claims: &[JudgedClaim]) -> String {
    let all = claims.len();
    let open = claims.iter().filter(|claim| claim.inconclusive).count();
    let failed = claims.iter().filter(|c| !c.holds && !c.inconclusive);
    match (failed.count(), open) {
        (0, 0) => format!("All {all} claims hold"),
        (0, _) => format!("{open} of {all} claims are inconclusive, none fails"),
        (failed, 0) => format!("{failed} of {all} claims fail"),
        (failed, _) => format!("{failed} of {all} claims fail, {open} are inconclusive"),
    }
}

#[test]
fn a_busy_machine_has_its_own_exit_status_and_hides_no_failure() {
    for (generator_late_share, errors, status) in
        [(0.0, 0, 0), (0.5, 0, 3), (0.5, 1, 1), (0.0, 1, 1)]
    {
        let machine = Environment {
            generator_late_share,
            ..Environment::default()
        };
        let claims = [
            JudgedClaim::generator_on_time(&machine, false),
            JudgedClaim::no_errors(errors),
        ];
        assert_eq!(exit_status(&claims), status);
    }
}
