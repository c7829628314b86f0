//! Lets the clients of `verify` log in with a password, and with tokens that soon expire.
//!
//! loadgen plays the identity provider: it signs the tokens, and routers read its key from a file.

use super::faults::open_lab;
use crate::cluster::ClusterTarget;
use crate::commands::CommandError;
use crate::report::{claim::JudgedClaim, contract::RunReport};
use anyhow::{Context, Result};
use router_token::signer::Signer;
use seam_lab::{Lab, LabRole, Service, write_atomically};
use seamlog::unstable::policy::{Acl, PolicyChange, draw_password, new_user};
use seamlog::{Client, Login, TlsPaths};
use seamlog_transport::clock::unix_ms;
use serde_json::json;
use std::{future::ready, time::Duration};
use tokio::{task::spawn_blocking, time::sleep};

/// The user's name, and the subject and the audience of the tokens.
const NAME: &str = "loadgen";
/// The principals of the token and of the password.
const PRINCIPALS: [&str; 2] = ["User:oidc:loadgen", "User:loadgen"];
const ISSUER: &str = "https://loadgen.invalid";
/// A client renews its login after half of this time.
const TOKEN_LIFE_S: u64 = 5;
/// Routers cut a connection this long after its token has expired. A busy machine needs the time.
const CLOCK_SKEW_MS: u64 = 10_000;
const SCRAPE_INTERVAL: Duration = Duration::from_secs(1);

fn lab_of(target: &ClusterTarget) -> Result<Lab> {
    let dev = target.client.config().dev.as_ref();
    let dir = dev.and_then(|it| it.dir.as_deref());
    let remedy = "--logins needs a local cluster, started with `seam dev up`";
    open_lab(Some(dir.context(remedy)?), &[])
}

/// Gives both principals all rights, restarts the routers with settings that admit them, and adds
/// a client for each to `target`. These clients have no certificate.
pub async fn prepare(target: &mut ClusterTarget) -> Result<()> {
    let lab = lab_of(target)?;
    let password = draw_password();
    let acls = PRINCIPALS.into_iter().flat_map(Acl::everything);
    let mut changes = Vec::from_iter(acls.map(PolicyChange::AddAcl));
    changes.push(PolicyChange::SetUser(Box::new(new_user(NAME, &password))));
    target.client.operator().change_policy(changes).await?;

    let signer = Signer::new(NAME);
    let keys_file = lab.root().join("loadgen-keys.json");
    let keys = json!({ "keys": [signer.public()] });
    write_atomically(&keys_file, &keys.to_string())?;
    lab.set(&[
        r#"router.logins=["certificate","password","token"]"#.parse()?,
        format!("router.oidc.issuer={ISSUER}").parse()?,
        format!("router.oidc.audience={NAME}").parse()?,
        format!("router.oidc.keys_file={}", keys_file.display()).parse()?,
        format!("router.oidc.clock_skew_ms={CLOCK_SKEW_MS}").parse()?,
    ])
    .await?;

    let token = Login::token_from(move || {
        let exp = unix_ms() / 1000 + TOKEN_LIFE_S;
        let claims = json!({ "iss": ISSUER, "aud": NAME, "sub": NAME, "exp": exp });
        ready(Ok(signer.sign(&claims)))
    });
    for login in [token, Login::password(NAME, password)] {
        let mut config = target.client.config().clone();
        config.tls = TlsPaths::ca_only(lab.pki_dir().join("ca.crt")).into();
        (config.metad, config.login) = (Vec::new(), Some(login));
        target.logged_in.push(Client::connect(config).await?);
    }
    Ok(())
}

/// Counts the renewals at the routers for as long as `run`, and adds the claim about the logins.
pub async fn beside(
    target: &ClusterTarget,
    run: impl Future<Output = Result<RunReport, CommandError>>,
) -> Result<RunReport, CommandError> {
    let topology = lab_of(target).and_then(|lab| lab.topology());
    let routers = topology.iter().flat_map(|it| it.of(LabRole::Router));
    let mut renewals = 0;
    let mut report = tokio::select! {
        report = run => report?,
        () = count_renewals(routers.collect(), &mut renewals) => unreachable!("it never returns"),
    };
    let mut principals = Vec::new();
    for client in &target.logged_in {
        principals.push(client.principal().await.unwrap_or_else(|it| it.to_string()));
    }
    report.claims.push(claim(&principals, renewals));
    Ok(report)
}

/// Adds up by how much the routers' counters rise. It misses a few when a router restarts.
async fn count_renewals(routers: Vec<&Service>, total: &mut u64) {
    let mut counters = vec![u64::MAX; routers.len()];
    loop {
        for (&router, last) in routers.iter().zip(&mut counters) {
            let router = router.clone();
            if let Ok(Some(now)) = spawn_blocking(move || renewals_of(&router)).await {
                *total += now.saturating_sub(std::mem::replace(last, now));
            }
        }
        sleep(SCRAPE_INTERVAL).await;
    }
}

/// Returns `None` while a fault keeps the router from answering.
fn renewals_of(router: &Service) -> Option<u64> {
    let page = router.scrape_metrics(SCRAPE_INTERVAL).ok()?;
    let (_, rest) = page.split_once("\nrouter_login_renewals_total ")?;
    rest.lines().next()?.parse().ok()
}

fn claim(principals: &[String], renewals: u64) -> JudgedClaim {
    let evidence = format!("after the load, routers know the clients as {principals:?}");
    let holds = principals == PRINCIPALS && renewals > 0;
    JudgedClaim::new("logins_are_renewed", holds, evidence).counting("renewals", renewals)
}

#[test]
fn a_missing_login_or_a_run_without_renewals_fails_the_claim() {
    let both = PRINCIPALS.map(str::to_owned);
    assert!(claim(&both, 1).holds);
    assert!(!claim(&both, 0).holds && !claim(&both[..1], 1).holds);
}
