//! Writes a cluster's folder. The first three files are its source, and the rest follows from them.
//!
//! ```text
//! hosts.toml                   the plan
//! ca.key, tls/ca.crt           the CA
//! tls/NAME.crt, tls/NAME.key   for each server, and for admin, client-1 and monitor
//! NAME.toml                    the settings of each server, and of admin, client and monitor
//! NAME.tar                     what one host, or one of these clients, needs
//! issued/                      copies of the certificates of applications, and of replaced ones
//! tls/revoked.crl              the revoked certificates, once there is one
//! ```
//!
//! Docker Compose and the Helm chart depend on these names. A refused call changes no file.

use crate::archive::{self, Files};
use crate::error::{HostsError, Result, require};
use crate::files::{self, PUBLIC, SECRET, written};
use crate::settings::{self, CA, credentials};
use crate::{Plan, Tier, clients};
use seamlog_transport::{Role, config::load_toml, pki::Authority};
use std::fs::{self, File};
use std::path::Path;
use std::time::UNIX_EPOCH;

pub use seamlog_transport::pki::LEAF_DAYS;

pub(crate) const CRL: &str = "tls/revoked.crl";
pub(crate) const ISSUED: &str = "issued";
pub(crate) const PLAN: &str = "hosts.toml";
pub(crate) const CA_KEY: &str = "ca.key";
/// The name of the admin's settings file.
pub const ADMIN_SETTINGS: &str = "admin.toml";

/// Writes a new cluster into `dir`, which must be missing or empty. If it already holds the same
/// hosts, the call keeps all keys, completes what is missing, and returns false. It may then add
/// hosts that run only a router.
pub fn init(dir: &Path, wanted: &Plan) -> Result<bool> {
    written(dir, fs::create_dir_all(dir))?;
    let _lock = files::lock(dir)?;
    let shown = dir.display();
    let is_new = !dir.join(PLAN).exists();
    if is_new {
        require(
            is_empty(dir)?,
            format!("{shown} is not empty; name another folder with --dir"),
        )?;
        save(dir, wanted)?;
    }
    let mut plan = load(dir)?;
    // Docker Compose runs `init` at each start, and the Compose file of 0.3.0 had one router less.
    let added = wanted.hosts.strip_prefix(&plan.hosts[..]);
    let has_only_routers = |host: &crate::host::Host| host.runs.keys().eq(&[Tier::Router]);
    require(
        added.is_some_and(|all| all.iter().all(has_only_routers)),
        format!(
            "{shown} holds a cluster with other hosts; use `seam cluster add-host`, or name \
             another folder with --dir"
        ),
    )?;
    let auth = |of: &Plan| of.kafka()?.get("auth").cloned();
    require(
        auth(wanted).is_none() || auth(wanted) == auth(&plan),
        format!(
            "{shown} holds this cluster with other settings for Kafka clients; set kafka.auth \
             below [settings.router] in {PLAN}, and run `seam cluster renew`"
        ),
    )?;
    require(
        plan.has_first_acls_of(wanted),
        format!(
            "{shown} holds this cluster with other first ACLs; leave out --first-rule, and use \
             `seam acl add` once it runs"
        ),
    )?;
    require(
        wanted.bucket().is_none() || wanted.bucket() == plan.bucket(),
        format!(
            "{shown} holds this cluster without this bucket; set bucket.url below \
             [settings.segd] in {PLAN}, and run `seam cluster renew`"
        ),
    )?;
    require(
        !wanted.has_journal_volumes() || plan.has_journal_volumes(),
        format!(
            "{shown} holds this cluster without journal volumes; see \"Move a journal to a \
             volume\" in docs/install/machines.md"
        ),
    )?;
    if !dir.join(CA_KEY).exists() && !dir.join(CA).exists() {
        let (_, own) = Authority::generate("Seamlog CA")?;
        written(dir, fs::create_dir_all(dir.join("tls")))?;
        files::replace(&dir.join(CA_KEY), own.key.as_bytes(), SECRET)?;
        files::replace(&dir.join(CA), own.cert.as_bytes(), PUBLIC)?;
    }
    let has_grown = plan.hosts != wanted.hosts;
    plan.hosts.clone_from(&wanted.hosts);
    let derived = derive(dir, &plan, |_| false)?;
    if has_grown {
        save(dir, &plan)?;
    }
    write(dir, &plan, &derived)?;
    Ok(is_new)
}

/// Returns a warning for each initial ACL of `wanted` that [`init`] has left out of `dir`.
pub fn left_out_acls(dir: &Path, wanted: &Plan) -> Result<Vec<String>> {
    let warning = |acl| {
        format!(
            "the cluster did not start with the ACL '{acl}'; if `seam acl list` lacks it, add \
             it with `seam acl add`"
        )
    };
    let acls = load(dir)?.too_new_acls(wanted);
    Ok(acls.into_iter().map(warning).collect())
}

/// Gives `host`, which is `HOST` or `HOST=ZONE`, a process of each of the `tiers` that it lacks.
/// With segd among them, it gets at least `nodes` nodes. Returns the new plan. All other processes
/// keep their keys.
pub fn add_host(dir: &Path, host: &str, tiers: &[Tier], nodes: u16) -> Result<Plan> {
    let (_lock, mut plan) = open(dir)?;
    let mut added = plan.add(host, tiers)?;
    require(
        nodes == 1 || tiers.contains(&Tier::Segd),
        "--per-host counts the nodes of segd; add segd to --tiers",
    )?;
    let name = host.split_once('=').map_or(host, |(name, _)| name);
    added.extend(plan.add_nodes(nodes, |host| host.name == name));
    plan.check()?;
    let derived = derive(dir, &plan, |name| added.iter().any(|new| new == name))?;
    // The plan comes first, so that no archive has a number that another host could get.
    save(dir, &plan)?;
    write(dir, &plan, &derived)?;
    Ok(plan)
}

/// Writes all files again, with new keys and certificates from the same CA.
pub fn renew(dir: &Path) -> Result<Plan> {
    let (_lock, plan) = open(dir)?;
    write(dir, &plan, &derive(dir, &plan, |_| true)?)?;
    Ok(plan)
}

/// Ignores hidden files and `lost+found`, which a new volume may have.
pub(crate) fn is_empty(dir: &Path) -> Result<bool> {
    let entries = fs::read_dir(dir).map_err(|error| HostsError::Read(dir.to_owned(), error))?;
    let mut names = entries.flatten().map(|entry| entry.file_name());
    Ok(names.all(|name| name == "lost+found" || name.as_encoded_bytes().starts_with(b".")))
}

fn open(dir: &Path) -> Result<(File, Plan)> {
    let shown = dir.display();
    require(
        dir.join(PLAN).exists(),
        format!("{shown} has no {PLAN}; name the folder of `seam cluster init` with --dir"),
    )?;
    Ok((files::lock(dir)?, load(dir)?))
}

pub(crate) fn load(dir: &Path) -> Result<Plan> {
    let path = dir.join(PLAN);
    let plan: Plan = load_toml(&path)?;
    plan.check()
        .map_err(|why| HostsError::Refused(format!("{}: {why}", path.display())))?;
    Ok(plan)
}

fn save(dir: &Path, plan: &Plan) -> Result<()> {
    let header = "# After a change, run `seam cluster renew`, and join each host again.";
    let text = format!("{header}\n\n{}", toml::to_string(plan)?);
    files::replace(&dir.join(PLAN), text.as_bytes(), PUBLIC)
}

/// Returns all settings, certificates and keys, and writes nothing. A process keeps the
/// certificate that it has, unless `renews` chooses its name.
pub(crate) fn derive(dir: &Path, plan: &Plan, renews: impl Fn(&str) -> bool) -> Result<Files> {
    let trusted = files::read(&dir.join(CA))?;
    let authority = Authority::from_pem(&trusted, &files::read(&dir.join(CA_KEY))?);
    let authority = authority.map_err(|why| {
        HostsError::Refused(format!(
            "{}: {why}; restore {CA_KEY} and {CA}",
            dir.display()
        ))
    })?;
    let mut derived = Files::new();
    derived.insert(CA.to_owned(), trusted);
    derived.extend(files::read_if_present(&dir.join(CRL))?.map(|list| (CRL.to_owned(), list)));
    let mut holders = Vec::new();
    for client in &clients::ALL {
        derived.insert(
            format!("{}.toml", client.stem),
            settings::client(plan, client)?,
        );
        holders.push((client.name.to_owned(), Role::Client, None));
    }
    for process in plan.processes() {
        derived.insert(process.name() + ".toml", settings::server(plan, process)?);
        // Kafka clients compare a router's certificate with the host that they dial.
        let serves_kafka = process.slot.tier == Tier::Router && plan.kafka().is_some();
        let host = serves_kafka.then_some(process.host.name.as_str());
        holders.push((process.name(), process.slot.tier.role(), host));
    }
    for (name, role, host) in holders {
        let paths = credentials(&name);
        let [cert, key] = paths
            .each_ref()
            .map(|path| files::read_if_present(&dir.join(path)));
        let texts = match (cert?, key?) {
            (Some(cert), Some(key)) if !renews(&name) => [cert, key],
            _ => authority
                .issue(&name, role, host)
                .map(|new| [new.cert, new.key])?,
        };
        derived.extend(paths.into_iter().zip(texts));
    }
    Ok(derived)
}

/// Writes the result of [`derive()`], and the archives.
pub(crate) fn write(dir: &Path, plan: &Plan, derived: &Files) -> Result<()> {
    let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
    for (path, text) in derived {
        // A replaced certificate stays valid, and only its copy lets the operator revoke it.
        if let Some(name) = path
            .strip_prefix("tls/")
            .and_then(|file| file.strip_suffix(".crt"))
            && let Some(old) = files::read_if_present(&dir.join(path))?.filter(|old| old != text)
        {
            written(dir, fs::create_dir_all(dir.join(ISSUED)))?;
            let copy = dir.join(format!("{ISSUED}/{name}.{now}.crt"));
            files::replace(&copy, old.as_bytes(), PUBLIC)?;
        }
        let mode = if path.ends_with(".key") {
            SECRET
        } else {
            PUBLIC
        };
        files::replace(&dir.join(path), text.as_bytes(), mode)?;
    }
    let file = |path: &str| (path.to_owned(), derived[path].clone());
    let crl = derived.contains_key(CRL).then(|| file(CRL));
    for host in &plan.hosts {
        let mut own = Files::from([file(CA), (archive::HOST.to_owned(), host.name.clone())]);
        own.insert(archive::WRITTEN.to_owned(), now.to_string());
        own.extend(crl.clone());
        for process in host.processes() {
            let name = process.name();
            own.insert(
                process.slot.file(),
                derived[&format!("{name}.toml")].clone(),
            );
            own.extend(credentials(&name).map(|path| file(&path)));
        }
        write_archive(&dir.join(host.archive()), &own)?;
    }
    for client in &clients::ALL {
        let mut own = Files::from([file(CA), file(&format!("{}.toml", client.stem))]);
        own.extend(crl.clone());
        own.extend(credentials(client.name).map(|path| file(&path)));
        write_archive(&dir.join(format!("{}.tar", client.stem)), &own)?;
    }
    files::sync(dir)
}

fn write_archive(path: &Path, content: &Files) -> Result<()> {
    files::replace(path, &written(path, archive::pack(content))?, SECRET)
}
