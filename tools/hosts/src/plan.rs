//! Says which host runs which process, and refuses lists that cannot work. It makes no DNS lookups.

use crate::error::{Result, require};
use crate::host::MoreNode;
use crate::{Host, Process, Tier};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const JOURNAL_VOLUME: &str = "journal_volume";

/// The content of `hosts.toml`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    pub hosts: Vec<Host>,
    /// The operator's settings for all processes of a tier.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) settings: BTreeMap<Tier, toml::Table>,
}

impl Plan {
    /// Plans a new cluster. Each text is `HOST` or `HOST=ZONE`. `own` has the hosts of each tier in
    /// the order of [`Tier::ALL`], and a tier without any runs on the `common` hosts.
    pub fn new(common: &[String], own: [&[String]; 3]) -> Result<Plan> {
        let mut plan = Plan::default();
        for host in common {
            plan.add(host, &[])?;
        }
        for (tier, own) in Tier::ALL.into_iter().zip(own) {
            let hosts = if own.is_empty() { common } else { own };
            for host in hosts {
                let added = plan.add(host, &[tier])?;
                require(
                    !added.is_empty(),
                    format!("{host} is named twice; name it once"),
                )?;
            }
        }
        plan.check()?;
        require(
            plan.tier(Tier::Segd).count() >= 3,
            "a topic has three copies, so name at least three hosts for segd; on one machine, use \
             `seam dev up`",
        )?;
        let members = plan.tier(Tier::Metad).count();
        require(
            !members.is_multiple_of(2),
            format!("metad needs an odd number of hosts, not {members}; name three with --metad"),
        )?;
        Ok(plan)
    }

    /// Lets all routers serve Kafka clients. `auth` is the value of their setting `kafka.auth`.
    pub fn serve_kafka(&mut self, auth: &str) {
        let mut kafka = toml::Table::new();
        kafka.insert("auth".to_owned(), auth.into());
        let router = self.settings.entry(Tier::Router).or_default();
        router.insert("kafka".to_owned(), kafka.into());
    }

    /// Lets the cluster start with `acls`, besides those of its three clients.
    pub fn start_with(&mut self, acls: Vec<String>) {
        let mut access = toml::Table::new();
        access.insert("first_rules".to_owned(), acls.into());
        let metad = self.settings.entry(Tier::Metad).or_default();
        metad.insert("access".to_owned(), access.into());
    }

    /// Gives all nodes the bucket at `url`. Refuses a URL that is malformed or may hold
    /// credentials, and leaves it out of the error. A node checks the rest when its host joins.
    pub fn use_bucket(&mut self, url: &str) -> Result<()> {
        let starts = |start: &&str| url.len() > start.len() && url.starts_with(start);
        let is_cloud = ["s3://", "gs://", "az://"].iter().any(starts) && !url.contains('@');
        require(
            (is_cloud || starts(&"file:///")) && !url.contains(['?', '#']),
            "write the bucket as s3://NAME, gs://NAME, az://CONTAINER or file:///FOLDER, without \
             credentials; those belong in /etc/seamlog/bucket.env on each host of segd",
        )?;
        let mut bucket = toml::Table::new();
        bucket.insert("url".to_owned(), url.into());
        let segd = self.settings.entry(Tier::Segd).or_default();
        segd.insert("bucket".to_owned(), bucket.into());
        Ok(())
    }

    /// Returns the URL of the nodes' bucket, if they have one.
    pub fn bucket(&self) -> Option<&str> {
        bucket_url(self.settings.get(&Tier::Segd)?)
    }

    /// Lets each node require a volume for its journal.
    pub fn use_journal_volumes(&mut self) {
        let segd = self.settings.entry(Tier::Segd).or_default();
        segd.insert(JOURNAL_VOLUME.to_owned(), true.into());
    }

    pub(crate) fn has_journal_volumes(&self) -> bool {
        let segd = self.settings.get(&Tier::Segd);
        segd.is_some_and(has_journal_volume)
    }

    /// Returns the operator's initial ACLs, which the cluster gets at its bootstrap.
    fn first_rules(&self) -> Option<Vec<&str>> {
        let access = self.settings.get(&Tier::Metad)?.get("access")?;
        let acls = access.get("first_rules")?.as_array()?;
        Some(acls.iter().filter_map(toml::Value::as_str).collect())
    }

    /// Returns whether `wanted` names no initial ACLs, or those of this plan. ACLs for
    /// transactional ids do not count if this plan has none, because Compose repeats its `init`
    /// with such an ACL after an upgrade from 0.2.0.
    pub(crate) fn has_first_acls_of(&self, wanted: &Plan) -> bool {
        let Some(mut acls) = wanted.first_rules() else {
            return true;
        };
        let too_new = self.too_new_acls(wanted);
        acls.retain(|acl| !too_new.contains(acl));
        self.first_rules() == Some(acls)
    }

    /// Returns the initial ACLs of `wanted` for transactional ids, if this plan has none.
    pub(crate) fn too_new_acls<'a>(&self, wanted: &'a Plan) -> Vec<&'a str> {
        let is_new_kind = |acl: &&str| acl.contains(" transactional-id:");
        let has_some = self.first_rules().iter().flatten().any(is_new_kind);
        let acls = wanted.first_rules().into_iter().flatten();
        acls.filter(|it| !has_some && is_new_kind(it)).collect()
    }

    /// Returns the operator's settings for the routers' Kafka listeners, if they have listeners.
    pub(crate) fn kafka(&self) -> Option<&toml::Table> {
        self.settings.get(&Tier::Router)?.get("kafka")?.as_table()
    }

    /// Gives `HOST` or `HOST=ZONE` a process of each of the `tiers` that it lacks, and returns
    /// their names. Each gets the number after its tier's highest. The caller checks the plan.
    pub(crate) fn add(&mut self, text: &str, tiers: &[Tier]) -> Result<Vec<String>> {
        let (name, zone) = match text.split_once('=') {
            Some((name, zone)) => (name, Some(zone)),
            None => (text, None),
        };
        let known = self.hosts.iter().position(|host| host.name == name);
        let index = known.unwrap_or(self.hosts.len());
        if known.is_none() {
            self.hosts.push(Host {
                name: name.to_owned(),
                zone: None,
                runs: BTreeMap::new(),
                more_nodes: Vec::new(),
            });
        }
        if let Some(zone) = zone {
            let first = self.hosts[index]
                .zone
                .get_or_insert_with(|| zone.to_owned());
            require(
                first.as_str() == zone,
                format!("{name} cannot be in both zones {first} and {zone}; give it one"),
            )?;
        }
        let mut added = Vec::new();
        for &tier in tiers {
            if self.hosts[index].runs.contains_key(&tier) {
                continue;
            }
            let number = self.next_number(tier);
            self.hosts[index].runs.insert(tier, number);
            added.push(format!("{tier}-{number}"));
        }
        Ok(added)
    }

    /// Gives each `chosen` host of segd a node for each of its first `disks` that has none, and
    /// returns their names. The hosts take turns, so that the highest numbers are spread evenly.
    pub fn add_nodes(&mut self, disks: u16, chosen: impl Fn(&Host) -> bool) -> Vec<String> {
        let mut added = Vec::new();
        for disk in 2..=disks {
            for index in 0..self.hosts.len() {
                let host = &self.hosts[index];
                let has_it = host.more_nodes.iter().any(|node| node.disk == disk);
                if host.runs.contains_key(&Tier::Segd) && chosen(host) && !has_it {
                    let segd = self.next_number(Tier::Segd);
                    self.hosts[index].more_nodes.push(MoreNode { disk, segd });
                    added.push(format!("segd-{segd}"));
                }
            }
        }
        added
    }

    fn next_number(&self, tier: Tier) -> u16 {
        let highest = self.tier(tier).map(|process| process.number).max();
        highest.unwrap_or(0).saturating_add(1)
    }

    pub fn processes(&self) -> impl Iterator<Item = Process<'_>> {
        self.hosts.iter().flat_map(|host| host.processes())
    }

    /// Returns the processes of one tier.
    pub fn tier(&self, tier: Tier) -> impl Iterator<Item = Process<'_>> {
        self.processes()
            .filter(move |process| process.slot.tier == tier)
    }

    /// Returns a sentence for each way in which the loss of one zone can stop the cluster.
    pub fn warnings(&self) -> Vec<String> {
        let zones = |tier| Vec::from_iter(self.tier(tier).map(|one| one.host.zone_or_name()));
        let members = zones(Tier::Metad);
        let mut warnings = Vec::new();
        for zone in BTreeSet::from_iter(&members) {
            if members.iter().filter(|other| *other == zone).count() * 2 >= members.len() {
                warnings.push(format!(
                    "metad loses its majority if the zone {zone} fails; spread its hosts evenly \
                     over three zones"
                ));
            }
        }
        if BTreeSet::from_iter(zones(Tier::Segd)).len() < 3 {
            let text = "one zone gets most copies of a record, and writes can stop if it fails; \
                        spread the hosts of segd over three zones";
            warnings.push(text.to_owned());
        }
        if self.tier(Tier::Segd).any(|node| node.host.zone.is_some()) {
            for Process { host, .. } in self.tier(Tier::Router).filter(|it| it.host.zone.is_none())
            {
                let name = &host.name;
                warnings.push(format!(
                    "the router on {name} has no zone, so it prefers no nodes; write {name}=ZONE"
                ));
            }
        }
        warnings
    }

    /// Checks what must hold for every plan, also for one that an operator has edited.
    pub(crate) fn check(&self) -> Result<()> {
        let mut hosts = BTreeSet::new();
        for host in &self.hosts {
            host.check()?;
            let is_new = hosts.insert(host.name.to_ascii_lowercase());
            require(
                is_new,
                format!("{} is named twice; name it once", host.name),
            )?;
        }
        for tier in Tier::ALL {
            let mut numbers = BTreeSet::new();
            for Process { host, number, .. } in self.tier(tier) {
                require(
                    number > 0 && numbers.insert(number),
                    format!(
                        "give the {tier} of {} a number of its own, from 1",
                        host.name
                    ),
                )?;
            }
            require(
                !numbers.is_empty(),
                format!("no host runs {tier}; name one for it"),
            )?;
        }
        // A forgotten zone would count as one more, and draw copies out of a real zone.
        let has_zones = self.tier(Tier::Segd).any(|node| node.host.zone.is_some());
        for Process { host, .. } in self.tier(Tier::Segd) {
            let name = &host.name;
            require(
                host.zone.is_some() == has_zones,
                format!("{name} has no zone; give all hosts of segd one ({name}=ZONE), or none"),
            )?;
        }
        Ok(())
    }
}

/// Returns `bucket.url` from a node's settings.
pub(crate) fn bucket_url(settings: &toml::Table) -> Option<&str> {
    settings.get("bucket")?.get("url")?.as_str()
}

/// Tells whether a node's settings require a volume for its journal.
pub(crate) fn has_journal_volume(settings: &toml::Table) -> bool {
    settings.get(JOURNAL_VOLUME).and_then(toml::Value::as_bool) == Some(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(common: &str, metad: &str) -> Result<Plan> {
        let words = |text: &str| Vec::from_iter(text.split_whitespace().map(String::from));
        Plan::new(&words(common), [words(metad).as_slice(), &[], &[]])
    }

    #[test]
    fn each_tier_counts_its_own_hosts() {
        let plan = plan("a=x b=y fd00::3=z", "b").unwrap();
        let list = |tier| Vec::from_iter(plan.tier(tier).map(|one| one.name() + " " + &one.addr()));
        assert_eq!(list(Tier::Metad), ["metad-1 b:7100"]);
        assert_eq!(
            list(Tier::Segd),
            ["segd-1 a:7001", "segd-2 b:7001", "segd-3 [fd00::3]:7001"]
        );
    }

    #[test]
    fn lists_that_cannot_work_are_refused() {
        for (common, metad, why) in [
            ("a b", "", "at least three"),
            ("a b c d", "", "odd number"),
            ("", "a", "no host runs segd"),
            ("a b a", "", "named twice"),
            ("a b A", "", "named twice"),
            ("a b c:7000", "", "cannot dial"),
            ("a b root@c", "", "cannot dial"),
            ("a b ../c", "", "cannot dial"),
            ("a b 10.0.0.256", "", "cannot dial"),
            ("a b 127.0.0.1", "", "cannot dial"),
            ("a b client", "", "full name"),
            ("a b admin", "", "full name"),
            ("a=x b=y c", "", "c has no zone"),
            ("a=x b=y c=", "", "zone of c is invalid"),
            ("a=x b=y c=z", "a=y", "both zones"),
        ] {
            let error = plan(common, metad).unwrap_err().to_string();
            assert!(error.contains(why), "{common}: {error}");
        }
    }

    #[test]
    fn a_bucket_reaches_only_the_nodes_and_never_with_credentials() {
        let mut plan = plan("a b c", "").unwrap();
        for url in ["s3://id:key@b", "az://b?sig=key", "b", "s3://", "file://b"] {
            let error = plan.use_bucket(url).unwrap_err().to_string();
            assert!(!error.contains("key") && plan.bucket().is_none(), "{url}");
        }
        plan.use_bucket("s3://b/prefix").unwrap();
        for process in plan.processes() {
            let file = crate::settings::server(&plan, process).unwrap();
            let is_node = process.slot.tier == Tier::Segd;
            let url = is_node.then_some("s3://b/prefix");
            assert_eq!(bucket_url(&toml::from_str(&file).unwrap()), url);
        }
    }

    #[test]
    fn a_zone_with_a_majority_gets_a_warning() {
        for (common, metad, count) in [
            ("a b c", "", 0),
            ("a=x b=x c=y d=y e=z", "", 0),
            ("a=x b=x c=y d=z", "a b c", 1),
            ("a=x b=x c=y", "", 2),
            ("a=x b=x c=x", "", 2),
        ] {
            assert_eq!(
                plan(common, metad).unwrap().warnings().len(),
                count,
                "{common}"
            );
        }
    }

    #[test]
    fn hosts_take_turns_for_more_nodes_and_each_node_keeps_its_disk() {
        let mut plan = plan("a b c", "").unwrap();
        plan.add("r", &[Tier::Router]).unwrap();
        assert_eq!(plan.add_nodes(3, |_| true).len(), 6);
        plan.hosts[0].more_nodes.remove(0);
        let mut plan: Plan = toml::from_str(&toml::to_string(&plan).unwrap()).unwrap();
        plan.check().unwrap();
        let nodes = plan.tier(Tier::Segd).take(3);
        let nodes = Vec::from_iter(nodes.map(|one| one.name() + " " + &one.addr()));
        assert_eq!(nodes, ["segd-1 a:7001", "segd-7 a:7003", "segd-2 b:7001"]);
        assert_eq!(plan.add_nodes(3, |_| true), ["segd-10"]);
        for disk in [0, 1, 3, 33] {
            plan.hosts[1].more_nodes[0].disk = disk;
            assert!(plan.check().is_err(), "{disk}");
        }
    }

    #[test]
    fn numbers_stay_when_hosts_come_and_go() {
        let mut plan = plan("a b c", "").unwrap();
        plan.hosts.remove(0);
        assert_eq!(plan.add("d", &[Tier::Segd]).unwrap(), ["segd-4"]);
        assert_eq!(
            plan.add("d", &[Tier::Segd, Tier::Router]).unwrap(),
            ["router-4"]
        );
        plan.check().unwrap();
        plan.hosts[0].runs.insert(Tier::Segd, 4);
        assert!(plan.check().is_err());
    }
}
