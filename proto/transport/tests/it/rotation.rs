//! Tests the reload of certificates and of the CA for new connections, on QUIC and gRPC.

use crate::grpc;
use crate::world::{any_port, crosses, dial, eventually, soon, yesterday};
use quinn::Endpoint;
use seamlog_transport::grpc::GrpcConfig;
use seamlog_transport::pki::DevCa;
use seamlog_transport::quic::{self, Acceptor, QuicConfig};
use seamlog_transport::{CertWatch, Role, TlsMaterial, TlsPaths};
use std::fs;
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
const CA: &str = "ca.pem";
const CERT: &str = "cert.pem";
const KEY: &str = "key.pem";

/// The certificate files of one process, and the watch that reloads them.
struct Process {
    /// The name in the process's certificate.
    name: &'static str,
    role: Role,
    /// The three files. Their folder is a symbolic link, which `replace` redirects.
    paths: TlsPaths,
    tls: TlsMaterial,
    watch: CertWatch,
}

impl Process {
    fn new(dir: &Path, name: &'static str, role: Role, ca: &DevCa) -> Process {
        let link = dir.join(name);
        let paths = TlsPaths::new(link.join(CA), link.join(CERT), link.join(KEY));
        let issued = ca.issue(name, role).unwrap();
        replace(
            &link,
            [ca.ca_cert(), issued.cert, issued.key].map(|path| fs::read(path).unwrap()),
        );
        let tls = TlsMaterial::load(&paths).unwrap();
        let watch = CertWatch::start_at(&tls, &paths, POLL_INTERVAL);
        Process {
            name,
            role,
            paths,
            tls,
            watch,
        }
    }

    /// Waits for reload number `times`, and checks that none has failed.
    async fn taken(&self, times: u64) {
        eventually("the new files are taken", || self.watch.reloads() >= times).await;
        assert_eq!(
            (self.watch.reloads(), self.watch.failures()),
            (times, 0),
            "{}",
            self.name
        );
    }

    /// Replaces the certificate and the key with new ones from `ca`.
    fn show(&self, ca: &DevCa) {
        let issued = ca.issue(self.name, self.role).unwrap();
        replace(
            self.link(),
            [&self.paths.ca, &issued.cert, &issued.key].map(|path| fs::read(path).unwrap()),
        );
    }

    /// Replaces the CA file with the certificates of `cas`.
    fn trust(&self, cas: &[&DevCa]) {
        let bundle: Vec<u8> = cas
            .iter()
            .flat_map(|ca| fs::read(ca.ca_cert()).unwrap())
            .collect();
        let [cert, key] = [&self.paths.cert, &self.paths.key].map(|path| fs::read(path).unwrap());
        replace(self.link(), [bundle, cert, key]);
    }

    fn link(&self) -> &Path {
        self.paths.ca.parent().unwrap()
    }
}

/// Points `link` to a new folder with the CA, certificate and key in `files`. All three change at
/// once, because a busy machine could pause between them for longer than a poll.
fn replace(link: &Path, files: [Vec<u8>; 3]) {
    let fresh = tempfile::tempdir_in(link.parent().unwrap()).unwrap().keep();
    for (name, content) in [CA, CERT, KEY].into_iter().zip(files) {
        fs::write(fresh.join(name), content).unwrap();
    }
    let beside = link.with_extension("next");
    std::os::unix::fs::symlink(fresh, &beside).unwrap();
    fs::rename(beside, link).unwrap();
}

/// Checks a new connection from `from` to `to`, whose certificate carries `name`.
async fn connects(from: &Endpoint, to: &Endpoint, acceptor: &mut Acceptor, name: &str) {
    let dialed = dial(from, to, name).await.unwrap();
    let accepted = soon("it is accepted", acceptor.accept()).await.unwrap();
    crosses(&dialed, &accepted.connection).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_authority_takes_over_with_no_connection_refused() {
    let dir = TempDir::new().unwrap();
    let old = DevCa::create(dir.path().join("old")).unwrap();
    let new = DevCa::create(dir.path().join("new")).unwrap();
    let metad = Process::new(dir.path(), "metad-1", Role::Metad, &old);
    let router = Process::new(dir.path(), "router-1", Role::Router, &old);
    let left_behind = Process::new(dir.path(), "router-7", Role::Router, &old);
    let config = QuicConfig::default();
    let metad_end = quic::endpoint(any_port(), &metad.tls, &config).unwrap();
    let router_end = quic::endpoint(any_port(), &router.tls, &config).unwrap();
    let mut metad_acceptor = Acceptor::new(metad_end.clone(), config.handshake_timeout());
    let mut router_acceptor = Acceptor::new(router_end.clone(), config.handshake_timeout());
    let server = grpc::serve(&metad.tls, GrpcConfig::default()).await;

    // Each process trusts both CAs, then takes a new certificate, then trusts only the new CA.
    for step in 1..=3u64 {
        for process in [&metad, &router] {
            match step {
                1 => process.trust(&[&old, &new]),
                2 => process.show(&new),
                _ => process.trust(&[&new]),
            }
            process.taken(step).await;
            // New connections must work even while the two are at different steps.
            connects(&metad_end, &router_end, &mut router_acceptor, "router-1").await;
            connects(&router_end, &metad_end, &mut metad_acceptor, "metad-1").await;
            grpc::call(&grpc::dial(&server, &router.tls), "/whoami")
                .await
                .unwrap();
        }
    }

    // A process with only the old CA can neither dial nor be dialed.
    let left_end = quic::endpoint(any_port(), &left_behind.tls, &config).unwrap();
    dial(&left_end, &metad_end, "metad-1").await.unwrap_err();
    let _refuses = Acceptor::new(left_end.clone(), config.handshake_timeout());
    dial(&router_end, &left_end, "router-7").await.unwrap_err();
    grpc::call(&grpc::dial(&server, &left_behind.tls), "/whoami")
        .await
        .expect_err("nor on gRPC");
    // Trusting the new CA does not help while its own certificate is from the old one.
    left_behind.trust(&[&old, &new]);
    left_behind.taken(1).await;
    let before = metad_acceptor.failures().count();
    if let Ok(connection) = dial(&left_end, &metad_end, "metad-1").await {
        soon("it is turned away", connection.closed()).await;
    }
    eventually("that is counted", || {
        metad_acceptor.failures().count() > before
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_no_good_is_counted_and_the_old_certificate_stays() {
    let dir = TempDir::new().unwrap();
    let ca = DevCa::create(dir.path().join("ours")).unwrap();
    let other = DevCa::create(dir.path().join("theirs")).unwrap();
    let metad = Process::new(dir.path(), "metad-1", Role::Metad, &ca);
    let router = Process::new(dir.path(), "router-1", Role::Router, &ca);
    let server = grpc::serve(&metad.tls, GrpcConfig::default()).await;
    let first = metad.tls.chain();
    let put = |issued: TlsPaths| {
        fs::copy(issued.key, &metad.paths.key).unwrap();
        fs::copy(issued.cert, &metad.paths.cert).unwrap();
    };
    let mut bad = 0;
    for case in [
        "garbage",
        "no key",
        "another's key",
        "another authority",
        "another name",
        "expired",
    ] {
        match case {
            "garbage" => fs::write(&metad.paths.cert, "no certificate").unwrap(),
            "no key" => fs::remove_file(&metad.paths.key).unwrap(),
            "another's key" => {
                fs::copy(
                    ca.issue("metad-2", Role::Metad).unwrap().key,
                    &metad.paths.key,
                )
                .unwrap();
                fs::copy(
                    ca.issue("metad-1", Role::Metad).unwrap().cert,
                    &metad.paths.cert,
                )
                .unwrap();
            }
            "another authority" => put(other.issue("metad-1", Role::Metad).unwrap()),
            "another name" => put(ca.issue("metad-2", Role::Metad).unwrap()),
            _ => put(ca.issue_until("metad-1", Role::Metad, yesterday()).unwrap()),
        }
        bad += 1;
        eventually("it is noticed", || metad.watch.failures() >= bad).await;
        // Further polls of the same files must not count again.
        tokio::time::sleep(POLL_INTERVAL * 10).await;
        assert!(
            metad.watch.reloads() == 0 && metad.tls.chain() == first,
            "{case} was taken"
        );
        grpc::call(&grpc::dial(&server, &router.tls), "/whoami")
            .await
            .unwrap_or_else(|why| panic!("{case}: {why}"));
        bad = metad.watch.failures();
    }
    assert!(
        (5..=10).contains(&bad),
        "{bad}: once for each, and perhaps for what was half written"
    );

    metad.show(&ca);
    eventually("a good one is taken", || metad.watch.reloads() == 1).await;
    assert_ne!(metad.tls.chain(), first);
    grpc::call(&grpc::dial(&server, &router.tls), "/whoami")
        .await
        .unwrap();
    assert_eq!(metad.watch.failures(), bad);
    let days = metad.watch.seconds_left().unwrap() / 86_400;
    assert!((820..=825).contains(&days), "{days}");
}

/// Issues the certificates of a company's CA, which differ from those of [`DevCa`].
struct CompanyCa {
    root_pem: String,
    /// The intermediate CA, which expires long before the certificates that it signs.
    intermediate: rcgen::CertifiedIssuer<'static, rcgen::KeyPair>,
}

impl CompanyCa {
    fn new() -> Self {
        let params = |name: &str| {
            let mut params = rcgen::CertificateParams::default();
            params
                .distinguished_name
                .push(rcgen::DnType::CommonName, name);
            params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
            params
        };
        let key = || rcgen::KeyPair::generate().unwrap();
        let root = rcgen::CertifiedIssuer::self_signed(params("root"), key()).unwrap();
        let mut brief = params("intermediate");
        brief.not_after = (std::time::SystemTime::now() + Duration::from_secs(3_600)).into();
        CompanyCa {
            root_pem: root.pem(),
            intermediate: rcgen::CertifiedIssuer::signed_by(brief, key(), &root).unwrap(),
        }
    }

    /// Returns the contents of the three files, for a holder with these space-separated names.
    fn files(&self, names: &str, usages: &[rcgen::ExtendedKeyUsagePurpose]) -> [Vec<u8>; 3] {
        let names = Vec::from_iter(names.split(' ').map(String::from));
        let mut params = rcgen::CertificateParams::new(names).unwrap();
        params.extended_key_usages = usages.to_vec();
        let key = rcgen::KeyPair::generate().unwrap();
        let chain = params.signed_by(&key, &self.intermediate).unwrap().pem();
        let chain = chain + &self.intermediate.pem();
        [self.root_pem.clone(), chain, key.serialize_pem()].map(String::into_bytes)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_renewal_may_change_host_names_but_must_serve_and_name_no_other_node() {
    use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
    let dir = TempDir::new().unwrap();
    let company = CompanyCa::new();
    let ca = DevCa::create(dir.path().join("ca")).unwrap();
    let segd = Process::new(dir.path(), "segd-1", Role::Segd, &ca);
    let both = [ClientAuth, ServerAuth];
    replace(
        segd.link(),
        company.files("a.example.com segd segd-1", &both),
    );
    segd.taken(1).await;
    let left = segd.watch.seconds_left().unwrap();
    assert!(
        (1..=3_600).contains(&left),
        "the intermediate expires first, not in {left} s"
    );

    let refused = [("segd segd-1", &both[..1]), ("segd segd-1 segd-2", &both)];
    for (failures, (names, usages)) in (1..).zip(refused) {
        replace(segd.link(), company.files(names, usages));
        eventually(names, || segd.watch.failures() == failures).await;
    }
    assert_eq!(segd.watch.reloads(), 1);

    let locked = "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAA==\n-----END ENCRYPTED PRIVATE KEY-----";
    fs::write(&segd.paths.key, locked).unwrap();
    let why = TlsMaterial::load(&segd.paths).err().unwrap().to_string();
    assert!(why.contains("without a password"), "{why}");
}
