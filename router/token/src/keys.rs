//! Reads a provider's public keys (RFC 7517). A key decides which algorithms it verifies, and a
//! token does not.

use jsonwebtoken::Algorithm::{self, ES256, PS256, RS256};
use jsonwebtoken::DecodingKey;
use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, KeyOperations, PublicKeyUse};
use serde::Deserialize;
use serde_json::Value;
use std::sync::Arc;
use thiserror::Error;

/// A public key that may sign tokens.
#[derive(Debug)]
pub struct Key {
    id: Option<String>,
    parameters: AlgorithmParameters,
    pub(crate) algorithms: Vec<Algorithm>,
    pub(crate) decoding: DecodingKey,
}

impl Key {
    /// Returns `None` for a key of another type or purpose, such as encryption.
    fn parse(value: Value) -> Option<Key> {
        let named = value.get("alg").cloned();
        let jwk: Jwk = serde_json::from_value(value).ok()?;
        let mut algorithms = match &jwk.algorithm {
            AlgorithmParameters::RSA(_) => vec![RS256, PS256],
            AlgorithmParameters::EllipticCurve(it) if it.curve == EllipticCurve::P256 => {
                vec![ES256]
            }
            _ => return None,
        };
        if let Some(named) = named {
            let named: Algorithm = serde_json::from_value(named).ok()?;
            algorithms.retain(|it| *it == named);
        }
        let purpose = jwk.common.public_key_use.as_ref();
        let operations = jwk.common.key_operations.as_ref();
        let verifies = purpose.is_none_or(|it| *it == PublicKeyUse::Signature)
            && operations.is_none_or(|all| all.contains(&KeyOperations::Verify))
            && !algorithms.is_empty();
        let decoding = DecodingKey::from_jwk(&jwk).ok()?;
        verifies.then_some(Key {
            id: jwk.common.key_id,
            parameters: jwk.algorithm,
            algorithms,
            decoding,
        })
    }
}

/// The document is no key set, or none of its keys is usable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("it is no JSON Web Key Set with a signing key for RS256, PS256 or ES256")]
pub struct NoKeys;

/// The usable keys of one provider.
#[derive(Clone, Debug, Default)]
pub struct KeySet(Vec<Arc<Key>>);

impl KeySet {
    /// Reads a JSON Web Key Set, and leaves out the keys that cannot sign a token.
    pub fn parse(json: &[u8]) -> Result<KeySet, NoKeys> {
        #[derive(Deserialize)]
        struct Document {
            keys: Vec<Value>,
        }
        let document: Document = serde_json::from_slice(json).map_err(|_| NoKeys)?;
        let keys = document.keys.into_iter().filter_map(Key::parse);
        let keys = Vec::from_iter(keys.map(Arc::new));
        (!keys.is_empty()).then_some(KeySet(keys)).ok_or(NoKeys)
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns whether the provider still publishes `key`, under whichever id.
    pub fn contains(&self, key: &Key) -> bool {
        self.0.iter().any(|it| it.parameters == key.parameters)
    }

    /// Returns whether this set has all keys of `other`.
    pub fn includes(&self, other: &KeySet) -> bool {
        other.0.iter().all(|key| self.contains(key))
    }

    /// Returns the keys with this id. A token without an id fits only a provider with one key.
    pub(crate) fn named(&self, id: Option<&str>) -> impl Iterator<Item = &Arc<Key>> {
        self.0.iter().filter(move |key| match id {
            Some(_) => key.id.as_deref() == id,
            None => self.0.len() == 1,
        })
    }
}
