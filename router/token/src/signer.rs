//! Signs tokens as an identity provider does, for tests and for `loadgen verify --logins`.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::{Value, json};

/// A new private key for ES256.
pub struct Signer {
    id: String,
    pair: EcdsaKeyPair,
}

impl Signer {
    pub fn new(id: &str) -> Signer {
        let algorithm = &ECDSA_P256_SHA256_FIXED_SIGNING;
        let random = SystemRandom::new();
        let drawn = EcdsaKeyPair::generate_pkcs8(algorithm, &random).expect("there is randomness");
        let pair = EcdsaKeyPair::from_pkcs8(algorithm, drawn.as_ref(), &random);
        Signer {
            id: id.to_owned(),
            pair: pair.expect("ring reads its own keys"),
        }
    }

    /// Returns the public key, as an entry of a key set.
    pub fn public(&self) -> Value {
        let (x, y) = self.pair.public_key().as_ref()[1..].split_at(32);
        json!({ "kty": "EC", "crv": "P-256", "kid": self.id, "x": encode(x), "y": encode(y) })
    }

    pub fn sign(&self, claims: &Value) -> String {
        self.sign_with(&json!({ "alg": "ES256", "kid": self.id }), claims)
    }

    /// Signs by ES256, whatever `header` says.
    pub fn sign_with(&self, header: &Value, claims: &Value) -> String {
        let text = signed_text(header, claims);
        let signature = self.pair.sign(&SystemRandom::new(), text.as_bytes());
        format!("{text}.{}", encode(signature.expect("there is randomness")))
    }
}

/// Returns the part of a token that its signature covers.
pub fn signed_text(header: &Value, claims: &Value) -> String {
    [header, claims].map(|it| encode(it.to_string())).join(".")
}

/// Encodes a part of a token.
pub fn encode(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}
