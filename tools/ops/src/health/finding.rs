//! A health finding, and the rules that nest each finding under the one that causes it (ADR 89).

use seamlog::unstable::HealthState;
use seamlog_wire::finding::FindingCode::{self, *};
use seamlog_wire::finding::Severity;
use serde::Serialize;
use std::cmp::Reverse;

/// One thing that an operator should know about a cluster.
#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    pub code: FindingCode,
    /// The severity of `code`, or of the worst finding that this one explains.
    pub severity: Severity,
    /// The names of the processes or topics that the finding is about.
    pub subjects: Vec<String>,
    pub summary: String,
    pub remedy: String,
    /// The findings that this one explains. They have no consequences of their own.
    pub consequences: Vec<Finding>,
    /// The processes whose failure would explain this finding.
    #[serde(skip)]
    pub(super) needs: Vec<String>,
    /// The best state that the cluster can have with this finding, and the reason in a few words.
    #[serde(skip)]
    pub(super) trouble: Option<(HealthState, String)>,
}

impl Finding {
    pub(crate) fn new(code: FindingCode, summary: String, remedy: &str) -> Finding {
        Finding {
            code,
            severity: code.severity(),
            subjects: Vec::new(),
            summary,
            remedy: remedy.to_owned(),
            consequences: Vec::new(),
            needs: Vec::new(),
            trouble: None,
        }
    }

    pub(super) fn about(self, subjects: Vec<String>) -> Finding {
        Finding { subjects, ..self }
    }

    pub(super) fn needing(self, needs: Vec<String>) -> Finding {
        Finding { needs, ..self }
    }

    /// Lets the finding make the cluster's state `state` or worse. The reason for that state names
    /// the subjects with `words`, so call [`Finding::about`] first.
    pub(super) fn making(mut self, state: HealthState, words: &str) -> Finding {
        let words = match self.subjects.is_empty() {
            true => words.to_owned(),
            false => format!("{} ({words})", self.subjects.join(", ")),
        };
        self.trouble = Some((state, words));
        self
    }

    /// Returns the summary and the remedy in one line.
    pub fn sentence(&self) -> String {
        format!("{}: {}", self.summary, self.remedy)
    }

    /// Returns this finding and its consequences.
    pub fn with_consequences(&self) -> impl Iterator<Item = &Finding> {
        std::iter::once(self).chain(&self.consequences)
    }

    fn explains(&self, other: &Finding) -> bool {
        let is_failure = matches!(
            self.code,
            MemberDown | NodeRefused | NodeDead | DiskFailed | NodeSilent | NodeUnreachable
        );
        // A node with one of these causes still answers, so it stops no range and makes no segment
        // unreadable.
        let is_shortage = matches!(
            (self.code, other.code),
            (
                DiskFull,
                NoPlacement | RepairBlocked | RepairFailing | UnderReplicated
            ) | (LinkDown | NodeFilling, UnderReplicated)
        );
        (is_failure || is_shortage) && other.needs.iter().any(|it| self.subjects.contains(it))
    }
}

/// Puts each finding under its cause, and sorts the causes with the worst first.
pub(super) fn arrange(mut found: Vec<Finding>) -> Vec<Finding> {
    found.sort_by_key(|finding| finding.code);
    let mut roots = Vec::<Finding>::new();
    for finding in found {
        let mut causes = Vec::from_iter(roots.iter_mut().filter(|it| it.explains(&finding)));
        for cause in &mut causes {
            cause.severity = cause.severity.max(finding.severity);
        }
        // Among causes with the same code the last gets the finding, so that all are listed above
        // it.
        match causes.into_iter().rev().min_by_key(|cause| cause.code) {
            Some(cause) => cause.consequences.push(finding),
            None => roots.push(finding),
        }
    }
    roots.sort_by_key(|finding| Reverse(finding.severity));
    roots
}
