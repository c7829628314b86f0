//! Gives the check of tokens arbitrary key sets, tokens, headers and claims. The target signs the
//! last two, so that they get past the signature. A line break ends the header.
#![no_main]

use router_token::signer::Signer;
use router_token::{KeySet, Rules, check};
use seamlog_wire::policy::{CertificateNames, PolicyChange};
use serde_json::json;
use std::sync::LazyLock;

static PROVIDER: LazyLock<(Signer, KeySet)> = LazyLock::new(|| {
    let signer = Signer::new("a");
    let json = json!({ "keys": [signer.public()] }).to_string();
    (signer, KeySet::parse(json.as_bytes()).expect("a valid key"))
});

libfuzzer_sys::fuzz_target!(|input: &str| {
    let (signer, keys) = &*PROVIDER;
    let rules = Rules {
        issuer: "i".into(),
        audience: "a".into(),
        name_claims: vec!["sub".into()],
        prefix: String::new(),
        clock_skew_ms: 30_000,
    };
    assert!(check(input, keys, &rules, 1_000).is_err());
    if let Ok(others) = KeySet::parse(input.as_bytes()) {
        assert!(check(&signer.sign(&json!({})), &others, &rules, 1_000).is_err());
    }
    let (header, claims) = input.split_once('\n').unwrap_or_default();
    if let (Ok(header), Ok(claims)) = (header.parse(), claims.parse())
        && let Ok(holder) = check(&signer.sign_with(&header, &claims), keys, &rules, 1_000)
    {
        assert!(header["alg"] == "ES256" && claims["iss"] == "i" && claims["exp"].is_number());
        let acl = format!("deny User:{} read cluster", holder.name).parse();
        let change = PolicyChange::AddAcl(acl.expect("an ACL can name each holder"));
        assert!(change.check(CertificateNames::Subject).is_ok() && !holder.name.contains('='));
    }
});
