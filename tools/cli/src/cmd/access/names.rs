//! `seam access whoami` and `seam access certificate-names`: the names that clients have in ACLs.

use super::change;
use crate::consent::Consent;
use crate::global::Global;
use crate::output::{Out, printable, warn};
use crate::session;
use crate::units::count;
use anyhow::{Context, Result, ensure};
use clap::Args;
use seamlog::unstable::Operator;
use seamlog::unstable::policy::{
    AccessInfo, Acl, AclFilter, CertificateNames, Effect, MAX_CHANGES, PolicyChange, Quota,
};
use seamlog_wire::access::Principal;
use seamlog_wire::policy::by_common_name;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  seam access whoami
  seam access whoami --certificate reports.crt")]
pub struct Whoami {
    /// Print both names that this certificate can have, and ask no router.
    #[arg(long, value_name = "FILE")]
    certificate: Option<PathBuf>,
}

impl Whoami {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let Some(file) = self.certificate else {
            let principal = session::connect(global).await?.principal().await?;
            return out.json_or_line(&json!({ "principal": principal }), printable(&principal));
        };
        let holder = holder_of(&file)?;
        let subject = &**holder.user_by(CertificateNames::Subject);
        let common = holder.common_name().map(|_| &*holder.user);
        let text = format!(
            "by its common name  {}\nby its subject      {subject}",
            common.unwrap_or("none: it has no single common name")
        );
        out.json_or_line(&json!({ "common_name": common, "subject": subject }), text)
    }
}

fn holder_of(file: &Path) -> Result<Principal> {
    let pem = std::fs::read(file).with_context(|| format!("cannot read {file:?}"))?;
    seamlog_transport::identity::client_in_pem(&pem).with_context(|| format!("{file:?}"))
}

pub fn words(names: CertificateNames) -> &'static str {
    match names {
        CertificateNames::CommonName => "common name",
        CertificateNames::Subject => "whole subject",
    }
}

#[derive(Debug, Args)]
#[command(after_help = "\
The switch and the new ACLs are one change. It is refused while an ACL that denies something to a
common name gets no subject: name all certificates with that name, or remove the ACL first. Clients
whose principal changes connect again. Seamlog's own certificates have only a common name, so they
keep their principals. See docs/operating/login.md.

Examples:
  seam access certificate-names subject --certificate reports.crt --certificate billing.crt
  seam access certificate-names subject --principal 'User:CN=reports,OU=guests,O=Shop'
  seam access certificate-names subject --acls from-kafka.txt
  seam access certificate-names common-name")]
pub struct Switch {
    /// subject, or common-name. The way back gives each subject's ACLs to its common name.
    names: CertificateNames,
    /// This certificate takes over the ACLs and the quota of its common name. Repeat the flag for
    /// several.
    #[arg(long, value_name = "FILE")]
    certificate: Vec<PathBuf>,
    /// Like --certificate, for a subject as Kafka writes it.
    #[arg(long)]
    principal: Vec<String>,
    /// Also add the ACLs in this file. Each line is one, as `seam acl list` prints it.
    #[arg(long, value_name = "FILE")]
    acls: Option<PathBuf>,
    #[command(flatten)]
    consent: Consent,
}

/// For each principal that changes, the principals that take over its ACLs and its quota.
type Heirs = BTreeMap<String, BTreeSet<String>>;

impl Switch {
    pub async fn run(self, admin: &Operator, info: &AccessInfo, out: &mut Out) -> Result<()> {
        let acls = admin.list_acls(AclFilter::default()).await?;
        let quotas = BTreeMap::from_iter(admin.list_quotas().await?);
        let holders = acls.iter().map(|it| &it.principal).chain(quotas.keys());
        let holders = BTreeSet::from_iter(holders.filter(|it| it.contains('=')));
        let heirs = self.heirs(&holders)?;
        let changes = self.changes(&heirs, &acls, &quotas)?;
        let names = words(self.names);
        if info.certificate_names != self.names {
            warn(&self.effects(&heirs, &holders));
            warn(&self.narrowed_denials(&heirs, &acls));
            self.consent
                .ask(&format!("name certificates by their {names}"))?;
        }
        // The first part has the switch and all denials, so nobody has too many rights meanwhile.
        let mut changed = 0;
        let mut lagging = Vec::new();
        for part in changes.chunks(MAX_CHANGES) {
            let done = change(admin, part.to_vec()).await?;
            changed += u64::from(done.changed);
            lagging = done.lagging_routers;
        }
        let value = json!({
            "certificate_names": self.names, "changed": changed, "lagging_routers": lagging,
        });
        let changed = count(changed, "change");
        out.json_or_line(
            &value,
            format!("certificates are named by their {names}; {changed}"),
        )
    }

    fn heirs(&self, holders: &BTreeSet<&String>) -> Result<Heirs> {
        let mut heirs = Heirs::new();
        let mut subjects = self.principal.clone();
        for file in &self.certificate {
            subjects.push(
                holder_of(file)?
                    .user_by(CertificateNames::Subject)
                    .to_string(),
            );
        }
        if self.names == CertificateNames::CommonName {
            ensure!(
                subjects.is_empty(),
                "common-name needs no certificates; leave them out"
            );
            for subject in holders {
                let common = by_common_name(subject).map(|it| it.to_string());
                heirs.extend(common.map(|it| (subject.to_string(), [it].into())));
            }
        }
        for subject in subjects {
            let common = by_common_name(&subject).with_context(|| {
                format!(
                    "{subject:?} is no subject with one common name, like \
                     User:CN=reports,OU=guests,O=Shop; give other subjects their ACLs with --acls"
                )
            })?;
            heirs.entry(common.to_string()).or_default().insert(subject);
        }
        Ok(heirs)
    }

    /// Returns the switch, then the changes of denials, and then all others.
    fn changes(
        &self,
        heirs: &Heirs,
        acls: &[Acl],
        quotas: &BTreeMap<String, Quota>,
    ) -> Result<Vec<PolicyChange>> {
        let mut changes = Vec::new();
        for old in acls.iter().filter(|it| heirs.contains_key(&it.principal)) {
            let heirs = &heirs[&old.principal];
            changes.extend(
                (!heirs.contains(&old.principal)).then(|| PolicyChange::RemoveAcl(old.clone())),
            );
            changes.extend(heirs.iter().map(|heir| {
                PolicyChange::AddAcl(Acl {
                    principal: heir.clone(),
                    ..old.clone()
                })
            }));
        }
        changes.extend(self.added_acls()?.into_iter().map(PolicyChange::AddAcl));
        for (old, quota) in quotas.iter().filter(|it| heirs.contains_key(it.0)) {
            let set = |principal: &String, quota| PolicyChange::SetQuota {
                principal: principal.clone(),
                quota,
            };
            changes.extend((!heirs[old].contains(old)).then(|| set(old, Quota::default())));
            changes.extend(heirs[old].iter().map(|heir| set(heir, *quota)));
        }
        for change in &changes {
            change.check(self.names).with_context(|| match change {
                PolicyChange::AddAcl(acl) => format!("the ACL `{acl}`"),
                _ => "a quota".to_owned(),
            })?;
        }
        let is_denial = |change: &PolicyChange| match change {
            PolicyChange::AddAcl(it) | PolicyChange::RemoveAcl(it) => it.effect == Effect::Deny,
            _ => false,
        };
        changes.sort_by_key(|change| !is_denial(change));
        changes.insert(0, PolicyChange::SetCertificateNames(self.names));
        ensure!(
            !changes.get(MAX_CHANGES).is_some_and(is_denial),
            "one change holds {MAX_CHANGES} ACLs, and more denials must change; remove some first"
        );
        Ok(changes)
    }

    fn added_acls(&self) -> Result<Vec<Acl>> {
        let Some(file) = &self.acls else {
            return Ok(Vec::new());
        };
        let text =
            std::fs::read_to_string(file).with_context(|| format!("cannot read {file:?}"))?;
        let lines = text
            .lines()
            .zip(1..)
            .filter(|(line, _)| !line.trim().is_empty());
        let parse = |(line, number): (&str, u32)| {
            let acl = line.trim().parse::<Acl>();
            acl.with_context(|| format!("{}:{number}", file.display()))
        };
        lines.map(parse).collect()
    }

    /// Returns a sentence for each denial that will hold for fewer certificates. The cluster does
    /// not know which certificates exist, so only the operator can tell whether one is missing.
    fn narrowed_denials(&self, heirs: &Heirs, acls: &[Acl]) -> Vec<String> {
        let is_narrowed = |acl: &&Acl| {
            self.names == CertificateNames::Subject
                && acl.effect == Effect::Deny
                && heirs.contains_key(&acl.principal)
        };
        let sentence = |acl: &Acl| {
            let subjects = Vec::from_iter(heirs[&acl.principal].clone()).join(" and ");
            printable(&format!(
                "`{acl}` will hold only for {subjects}: name each other certificate with that \
                 common name too, or it is denied nothing"
            ))
        };
        acls.iter().filter(is_narrowed).map(sentence).collect()
    }

    /// Returns a sentence for each principal of a certificate that has ACLs or a quota.
    fn effects(&self, heirs: &Heirs, holders: &BTreeSet<&String>) -> Vec<String> {
        let effect = |old: &&String| match (heirs.get(*old), self.names) {
            (Some(new), _) if new.len() == 1 && new.contains(*old) => None,
            (Some(new), CertificateNames::Subject) => Some(format!(
                "{old} becomes {}",
                Vec::from_iter(new.clone()).join(" and ")
            )),
            (Some(new), CertificateNames::CommonName) => Some(format!(
                "{old} becomes {}, which fits all certificates with that common name",
                String::from_iter(new.clone())
            )),
            (None, CertificateNames::Subject) => Some(format!(
                "{old} will fit only a certificate with exactly this subject"
            )),
            (None, CertificateNames::CommonName) => Some(format!("{old} will fit no certificate")),
        };
        Vec::from_iter(holders.iter().filter_map(effect).map(|it| printable(&it)))
    }
}
