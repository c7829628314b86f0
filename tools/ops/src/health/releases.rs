//! Collects from metad's members which release each process runs, and how far an upgrade is.

use super::{Finding, FindingCode};
use seamlog::unstable::Status;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// The releases that the cluster's processes run, and its format level.
#[derive(Debug, Default, Serialize)]
pub struct Releases {
    /// The cluster's format level; 0 if no member answered.
    format_level: u32,
    /// The version of each member that answered and of each node and router that watches one.
    releases: BTreeMap<String, String>,
    /// The newest format level that each of these processes supports.
    #[serde(skip)]
    newest_levels: BTreeSet<u32>,
}

impl Releases {
    pub(super) fn of<'a>(members: impl Iterator<Item = &'a Status>) -> Self {
        let mut all = Releases::default();
        for member in members {
            all.format_level = all.format_level.max(member.format_level);
            for process in &member.releases {
                let release = process.release.clone().unwrap_or_default();
                all.newest_levels.insert(release.newest_level);
                all.releases.insert(process.name.clone(), release.version);
            }
        }
        all
    }

    /// Returns the version that the process `name` runs, or a dash if it is unknown.
    pub fn version(&self, name: &str) -> String {
        self.releases
            .get(name)
            .map_or("-", String::as_str)
            .to_owned()
    }

    /// Returns the next step of an upgrade, if one is under way.
    pub(super) fn finding(&self) -> Option<Finding> {
        if BTreeSet::from_iter(self.releases.values()).len() > 1 || self.newest_levels.len() > 1 {
            let summary = "the processes run different releases".to_owned();
            let remedy = "see docs/operating/upgrade.md";
            return Some(Finding::new(FindingCode::MixedReleases, summary, remedy));
        }
        (*self.newest_levels.first()? > self.format_level).then(|| {
            let summary = "the upgrade can still be undone".to_owned();
            let remedy = "`seam cluster finish-upgrade` ends it";
            Finding::new(FindingCode::UpgradeUnfinished, summary, remedy)
        })
    }
}
