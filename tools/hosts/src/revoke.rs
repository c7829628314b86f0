//! Revokes certificates in a cluster's folder, or in any folder with `ca.key` and `ca.crt`.

use crate::Plan;
use crate::error::{HostsError, Result, require};
use crate::files::{self, PUBLIC};
use crate::folder::{self, CA_KEY, CRL, ISSUED, PLAN};
use crate::settings::{CA, credentials};
use seamlog_transport::pki::Authority;
use seamlog_transport::tls::DEFAULT_CRL;
use std::cell::RefCell;
use std::fs;
use std::path::{Path, PathBuf};

/// What [`run`] did.
#[derive(Default)]
pub struct Revoked {
    /// The file that all servers must get.
    pub crl: PathBuf,
    /// The files of the revoked certificates.
    pub certificates: Vec<PathBuf>,
    /// These certificates of the same name are from another CA, and stay valid as long as that CA.
    pub skipped: Vec<PathBuf>,
    /// The server or client of the plan that has got a new key and certificate.
    pub reissued: Option<String>,
    /// The plan, if the folder has one. Its archives then hold the list.
    pub plan: Option<Plan>,
}

/// Revokes the certificate in the file `which`. Without a dot or a slash, `which` is a name, and
/// stands for all certificates of that name in `dir`. Fails if the CA has issued none of them.
pub fn run(dir: &Path, which: &str) -> Result<Revoked> {
    let shown = dir.display();
    require(
        dir.join(CA_KEY).exists(),
        format!("{shown} has no {CA_KEY}; name the CA's folder with --dir, such as .seam/pki"),
    )?;
    let _lock = files::lock(dir)?;
    let has_plan = dir.join(PLAN).exists();
    let ca = dir.join(if has_plan { CA } else { "ca.crt" });
    let authority = Authority::from_pem(&files::read(&ca)?, &files::read(&dir.join(CA_KEY))?);
    let authority = authority
        .map_err(|why| HostsError::Refused(format!("{shown}: {why}; restore both files")))?;

    let mut done = Revoked {
        crl: ca.with_file_name(DEFAULT_CRL),
        ..Revoked::default()
    };
    let (mut serials, mut texts) = (Vec::new(), Vec::new());
    for path in find(dir, &ca, which)? {
        let text = files::read(&path)?;
        let Some(serial) = authority.serial_of(&text) else {
            done.skipped.push(path);
            continue;
        };
        serials.push(serial);
        texts.push(text);
        done.certificates.push(path);
    }
    require(
        !serials.is_empty(),
        format!("{which} is no certificate of the CA in {shown}; name a holder or its PEM file"),
    )?;
    let old = files::read_if_present(&done.crl)?.unwrap_or_default();
    let list = authority.revoke(&old, &serials)?;
    if !has_plan {
        files::replace(&done.crl, list.as_bytes(), PUBLIC)?;
        return Ok(done);
    }

    let plan = folder::load(dir)?;
    let reissued = RefCell::new(None);
    let mut derived = folder::derive(dir, &plan, |name| {
        let [cert, _] = credentials(name);
        let is_revoked = files::read(&dir.join(cert)).is_ok_and(|text| texts.contains(&text));
        if is_revoked {
            reissued.replace(Some(name.to_owned()));
        }
        is_revoked
    })?;
    derived.insert(CRL.to_owned(), list);
    folder::write(dir, &plan, &derived)?;
    (done.reissued, done.plan) = (reissued.into_inner(), Some(plan));
    Ok(done)
}

fn find(dir: &Path, ca: &Path, which: &str) -> Result<Vec<PathBuf>> {
    if which.contains(['.', '/']) {
        return Ok(vec![PathBuf::from(which)]);
    }
    let mut found = vec![ca.with_file_name(format!("{which}.crt"))];
    found.retain(|current| current.exists());
    let copies = dir.join(ISSUED);
    if copies.exists() {
        let unread = |error| HostsError::Read(copies.clone(), error);
        for entry in fs::read_dir(&copies).map_err(unread)? {
            let path = entry.map_err(unread)?.path();
            if path.file_prefix().is_some_and(|holder| holder == which) {
                found.push(path);
            }
        }
    }
    found.sort();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::archive;
    use seamlog_transport::{TlsMaterial, TlsPaths};

    #[test]
    fn a_name_stands_for_earlier_certificates_too_and_its_holder_gets_a_new_one() {
        let home = tempfile::tempdir().unwrap();
        let dir = home.path();
        let none: &[String] = &[];
        let plan = Plan::new(&["a", "b", "c"].map(String::from), [none; 3]).unwrap();
        folder::init(dir, &plan).unwrap();
        for (from, to) in credentials("segd-1").into_iter().zip(credentials("stolen")) {
            fs::copy(dir.join(from), dir.join(to)).unwrap();
        }
        let loads = |name: &str| {
            let [cert, key] = credentials(name).map(|path| dir.join(path));
            TlsMaterial::load(&TlsPaths::new(dir.join(CA), cert, key)).is_ok()
        };
        folder::renew(dir).unwrap();
        assert!(run(dir, "nobody").is_err() && run(dir, "ca").is_err());
        assert!(loads("stolen") && !dir.join(CRL).exists());

        let done = run(dir, "segd-1").unwrap();
        assert_eq!(
            (done.certificates.len(), done.reissued.as_deref()),
            (2, Some("segd-1"))
        );
        assert!(loads("segd-1"));
        run(dir, "segd-2").unwrap();
        assert!(!loads("stolen"));
        folder::renew(dir).unwrap();
        let packed = archive::unpack(fs::File::open(dir.join("c.tar")).unwrap()).unwrap();
        assert_eq!(packed[CRL], files::read(&done.crl).unwrap());
    }
}
