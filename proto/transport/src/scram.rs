//! The arithmetic of SCRAM (RFC 5802): it turns a password into verifiers, and checks a proof or a
//! password against one. The messages of a login are in `kafka-core` (ADR 72).

use ring::rand::{SecureRandom, SystemRandom};
use ring::{digest, hmac, pbkdf2};
use seam_wire::policy::{User, Verifier};
use std::num::NonZeroU32;
use subtle::ConstantTimeEq;

/// The fewest that Kafka's clients accept. A drawn password needs no more.
const ITERATIONS: u32 = 4096;
const SALT_BYTES: usize = 16;

/// The hash function of a SCRAM mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hash {
    Sha256,
    Sha512,
}

/// Returns 128 random bits as 32 hexadecimal digits, which no client's settings need to escape.
pub fn draw_password() -> String {
    format!("{:032x}", u128::from_be_bytes(random()))
}

/// Returns the user `name` with verifiers for `password`, each with a new salt.
pub fn new_user(name: &str, password: &str) -> User {
    let verifier = |hash: Hash| hash.derive(password, &random::<SALT_BYTES>(), ITERATIONS);
    User {
        name: name.to_owned(),
        sha256: verifier(Hash::Sha256),
        sha512: verifier(Hash::Sha512),
    }
}

/// Returns a stand-in for a user who does not exist. No password fits it. Its salts depend only on
/// the secret `key` and on `name`, so a stranger cannot tell it from a real user.
pub fn unknown_user(name: &str, key: &[u8]) -> User {
    let verifier = |hash: Hash| {
        let mut salt = hash.sign(key, name.as_bytes());
        let zeros = vec![0; salt.len()];
        salt.truncate(SALT_BYTES);
        Verifier {
            iterations: ITERATIONS,
            salt,
            stored_key: zeros.clone(),
            server_key: zeros,
        }
    };
    User {
        name: name.to_owned(),
        sha256: verifier(Hash::Sha256),
        sha512: verifier(Hash::Sha512),
    }
}

/// Returns whether `password` is that of `user`. This hashes thousands of times, so a server must
/// call it on a thread that may block. The comparison takes constant time.
pub fn is_password(user: &User, password: &str) -> bool {
    let known = &user.sha256;
    let given = Hash::Sha256.derive(password, &known.salt, known.iterations);
    given.stored_key.ct_eq(&known.stored_key).into()
}

impl Hash {
    pub fn verifier(self, user: &User) -> &Verifier {
        match self {
            Hash::Sha256 => &user.sha256,
            Hash::Sha512 => &user.sha512,
        }
    }

    /// Checks a client's `proof` of the messages in `transcript`. If it is right, returns the
    /// signature with which the server proves itself. The comparison takes constant time.
    pub fn check_proof(self, user: &User, transcript: &str, proof: &[u8]) -> Option<Vec<u8>> {
        let known = self.verifier(user);
        let mask = self.sign(&known.stored_key, transcript.as_bytes());
        let client_key = Vec::from_iter(mask.iter().zip(proof).map(|(a, b)| a ^ b));
        let fits: bool = self.digest(&client_key).ct_eq(&known.stored_key).into();
        (fits && proof.len() == mask.len())
            .then(|| self.sign(&known.server_key, transcript.as_bytes()))
    }

    fn derive(self, password: &str, salt: &[u8], iterations: u32) -> Verifier {
        let algorithm = match self {
            Hash::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Hash::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        };
        let rounds = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
        let mut salted = vec![0; self.hmac().digest_algorithm().output_len()];
        pbkdf2::derive(algorithm, rounds, salt, password.as_bytes(), &mut salted);
        Verifier {
            iterations,
            salt: salt.to_vec(),
            stored_key: self.digest(&self.sign(&salted, b"Client Key")),
            server_key: self.sign(&salted, b"Server Key"),
        }
    }

    fn hmac(self) -> hmac::Algorithm {
        match self {
            Hash::Sha256 => hmac::HMAC_SHA256,
            Hash::Sha512 => hmac::HMAC_SHA512,
        }
    }

    fn sign(self, key: &[u8], data: &[u8]) -> Vec<u8> {
        let tag = hmac::sign(&hmac::Key::new(self.hmac(), key), data);
        tag.as_ref().to_vec()
    }

    fn digest(self, data: &[u8]) -> Vec<u8> {
        let sum = digest::digest(self.hmac().digest_algorithm(), data);
        sum.as_ref().to_vec()
    }
}

fn random<const BYTES: usize>() -> [u8; BYTES] {
    let mut bytes = [0; BYTES];
    let filled = SystemRandom::new().fill(&mut bytes);
    filled.expect("the operating system has random bytes");
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bytes(parts: &[u128]) -> Vec<u8> {
        parts.iter().flat_map(|part| part.to_be_bytes()).collect()
    }

    #[test]
    fn the_example_of_rfc_7677_logs_in_and_nothing_near_it_does() {
        let mut user = unknown_user("user", b"key");
        let salt = bytes(&[0x5b6d99689d12358eeca04b141236fa81]);
        user.sha256 = Hash::Sha256.derive("pencil", &salt, 4096);
        let first = "r=rOprNGfwEbeRWgbNEkqO";
        let both = format!("{first}%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0");
        let said = format!("n=user,{first},{both},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,c=biws,{both}");
        let proof = bytes(&[
            0x747cdb65aa56224e2352137e52d7bdca,
            0xd6a0f738df30782caa69a2cfb0277554,
        ]);
        let signature = bytes(&[
            0xeabae24d1062db75a9451ff0b6ea7e98,
            0xc8546549ff741e672d3251b2397de46e,
        ]);
        let check = |said: &str, proof: &[u8]| Hash::Sha256.check_proof(&user, said, proof);
        assert_eq!(check(&said, &proof), Some(signature));
        assert_eq!(check(&said[1..], &proof), None);
        assert_eq!(check(&said, &proof.repeat(2)), None);
        assert_eq!(check(&said, &[]), None);
        assert!(is_password(&user, "pencil") && !is_password(&user, "pencil "));
    }

    #[test]
    fn an_unknown_user_looks_like_a_real_one_and_keeps_its_salt() {
        let (real, unknown) = (new_user("ann", "secret"), unknown_user("bob", b"key"));
        for hash in [Hash::Sha256, Hash::Sha512] {
            let (real, made_up) = (hash.verifier(&real), hash.verifier(&unknown));
            assert_eq!(made_up.iterations, real.iterations);
            assert_eq!(made_up.salt.len(), real.salt.len());
            let salt =
                |name: &str, key: &[u8]| hash.verifier(&unknown_user(name, key)).salt.clone();
            assert_eq!(salt("bob", b"key"), made_up.salt);
            assert_ne!(salt("eve", b"key"), made_up.salt);
            assert_ne!(salt("bob", b"other"), made_up.salt);
        }
        assert!(is_password(&real, "secret") && !is_password(&unknown, ""));
    }
}
