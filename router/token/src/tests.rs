//! Attacks on the check of tokens.

use crate::TokenError::*;
use crate::signer::{Signer, encode, signed_text};
use crate::{KeySet, NoKeys, Rules, TokenError, check};
use ring::hmac;
use serde_json::{Value, json};

const NOW_MS: u64 = 1_000_000;

fn rules() -> Rules {
    Rules {
        issuer: "https://id.example".into(),
        audience: "seamlog".into(),
        name_claims: vec!["client".into(), "sub".into()],
        prefix: "oidc:".into(),
        clock_skew_ms: 30_000,
    }
}

/// Returns valid claims with `changes`, in which `null` removes a claim.
fn claims(changes: Value) -> Value {
    let valid = json!({ "iss": "https://id.example", "aud": "seamlog", "sub": "ann", "exp": 1060 });
    changed(valid, changes)
}

fn changed(mut value: Value, changes: Value) -> Value {
    let fields = value.as_object_mut().unwrap();
    fields.extend(changes.as_object().unwrap().clone());
    fields.retain(|_, it| !it.is_null());
    value
}

fn keys(keys: &[Value]) -> Result<KeySet, NoKeys> {
    KeySet::parse(json!({ "keys": keys }).to_string().as_bytes())
}

fn name(token: &str, public: &[Value]) -> Result<String, TokenError> {
    check(token, &keys(public).unwrap(), &rules(), NOW_MS).map(|it| it.name)
}

/// OpenSSL has signed these tokens.
fn rsa() -> Value {
    serde_json::from_str(include_str!("../tests/rsa.json")).unwrap()
}

#[test]
fn a_key_verifies_the_algorithms_of_its_type_or_the_one_that_it_names() {
    let rsa = rsa();
    for (named, expected) in [
        (Value::Null, [Ok(()), Ok(())]),
        ("RS256".into(), [Ok(()), Err(Algorithm)]),
        ("PS256".into(), [Err(Algorithm), Ok(())]),
    ] {
        let key = [changed(rsa["key"].clone(), json!({ "alg": named }))];
        let found = ["RS256", "PS256"].map(|it| name(rsa[it].as_str().unwrap(), &key).map(drop));
        assert_eq!(found, expected);
    }
    let by_curve = Signer::new("rsa").sign(&claims(json!({})));
    assert_eq!(name(&by_curve, &[rsa["key"].clone()]), Err(Algorithm));
}

#[test]
fn a_token_cannot_choose_its_algorithm_or_bring_its_key() {
    let signer = Signer::new("a");
    let public = [signer.public(), rsa()["key"].clone()];
    let claims = claims(json!({}));
    let unsigned = signed_text(&json!({ "alg": "none", "kid": "a" }), &claims);
    assert_eq!(name(&format!("{unsigned}."), &public), Err(Malformed));
    for key in &public {
        let text = signed_text(&json!({ "alg": "HS256", "kid": key["kid"] }), &claims);
        let secret = hmac::Key::new(hmac::HMAC_SHA256, key.to_string().as_bytes());
        let token = format!("{text}.{}", encode(hmac::sign(&secret, text.as_bytes())));
        assert_eq!(name(&token, &public), Err(Algorithm));
    }
    for extra in [
        json!({ "jku": "https://evil.example" }),
        json!({ "x5u": "https://evil.example" }),
        json!({ "jwk": signer.public() }),
        json!({ "crit": ["b64"], "b64": true }),
    ] {
        let header = changed(json!({ "alg": "ES256", "kid": "a" }), extra);
        let token = signer.sign_with(&header, &claims);
        assert_eq!(name(&token, &public), Err(Header), "{header}");
    }
}

#[test]
fn only_the_providers_own_signature_passes() {
    let signer = Signer::new("a");
    let public = [signer.public()];
    let token = signer.sign(&claims(json!({})));
    assert_eq!(name(&token, &public).unwrap(), "oidc:ann");
    let forged = Signer::new("a").sign(&claims(json!({ "sub": "bob" })));
    assert_eq!(name(&forged, &public), Err(Signature));
    let (text, _) = forged.rsplit_once('.').unwrap();
    let (_, signature) = token.rsplit_once('.').unwrap();
    assert_eq!(
        name(&format!("{text}.{signature}"), &public),
        Err(Signature)
    );
    assert_eq!(name(&format!("{text}."), &public), Err(Signature));
    let other = |changes| name(&Signer::new("b").sign(&claims(changes)), &public);
    assert_eq!(other(json!({})), Err(UnknownKey));
    assert_eq!(other(json!({ "iss": "https://other" })), Err(Issuer));
}

#[test]
fn a_key_for_another_purpose_signs_nothing() {
    let signer = Signer::new("a");
    let token = signer.sign(&claims(json!({})));
    for purpose in [
        json!({ "use": "enc" }),
        json!({ "alg": "ECDH-ES" }),
        json!({ "key_ops": ["encrypt"] }),
        json!({ "kty": "oct", "k": "c2VjcmV0", "crv": null, "x": null, "y": null }),
    ] {
        let key = changed(signer.public(), purpose);
        assert_eq!(keys(std::slice::from_ref(&key)).err(), Some(NoKeys));
        let public = [key, json!(7), Signer::new("b").public()];
        assert_eq!(name(&token, &public), Err(UnknownKey));
    }
}

#[test]
fn a_wrong_or_missing_claim_refuses_the_token() {
    let signer = Signer::new("a");
    for (changes, expected) in [
        (json!({ "iss": null }), Err(Issuer)),
        (json!({ "iss": "https://id.example/" }), Err(Issuer)),
        (json!({ "iss": ["https://id.example"] }), Err(Issuer)),
        (json!({ "aud": null }), Err(Audience)),
        (json!({ "aud": "console" }), Err(Audience)),
        (json!({ "aud": [] }), Err(Audience)),
        (json!({ "aud": ["account", "seamlog"] }), Ok(())),
        (json!({ "exp": null }), Err(Expired)),
        (json!({ "exp": "9999" }), Err(Expired)),
        (json!({ "exp": -1 }), Err(Expired)),
        (json!({ "exp": 970 }), Err(Expired)),
        (json!({ "exp": 970.5 }), Ok(())),
        (json!({ "exp": 1e300 }), Ok(())),
        (json!({ "nbf": 1030 }), Ok(())),
        (json!({ "nbf": 1031 }), Err(Early)),
        (json!({ "nbf": "0" }), Err(Early)),
        (json!({ "typ": "Bearer" }), Ok(())),
        (json!({ "typ": "ID" }), Err(Kind)),
        (json!({ "typ": "Refresh" }), Err(Kind)),
        (json!({ "token_use": "id" }), Err(Kind)),
        (json!({ "at_hash": "x" }), Err(Kind)),
        (json!({ "sub": null }), Err(Nameless)),
    ] {
        let token = signer.sign(&claims(changes.clone()));
        let found = name(&token, &[signer.public()]).map(drop);
        assert_eq!(found, expected, "{changes}");
    }
}

#[test]
fn no_name_passes_for_somebody_else_under_any_prefix() {
    let signer = Signer::new("a");
    let keys = keys(&[signer.public()]).unwrap();
    for prefix in ["oidc:", ""] {
        let rules = Rules {
            prefix: prefix.into(),
            ..rules()
        };
        let name = |client: Value| {
            let token = signer.sign(&claims(json!({ "client": client })));
            check(&token, &keys, &rules, NOW_MS).map(|it| it.name)
        };
        for right in ["till", "o'brien", "jürgen"] {
            assert_eq!(name(right.into()), Ok(format!("{prefix}{right}")));
        }
        let long = "a".repeat(251);
        for wrong in [
            "*",
            "ANONYMOUS",
            "CN=admin",
            "",
            "a\nb",
            "a b",
            "a\u{200b}b",
            &long,
        ] {
            assert_eq!(name(wrong.into()), Err(Name), "{wrong}");
        }
        assert_eq!(name(7.into()), Err(Name));
    }
}
