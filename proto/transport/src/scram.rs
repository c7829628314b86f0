//! The arithmetic of SCRAM (RFC 5802): it turns a password into verifiers, and checks a proof or a
//! password against one. The messages of a login are in `router-kafka-core` (ADR 72).

use ring::rand::{SecureRandom, SystemRandom};
use ring::{digest, hmac, pbkdf2};
use seamlog_wire::policy::{ScramHash, User, Verifier};
use std::num::NonZeroU32;
use subtle::ConstantTimeEq;

/// The fewest iterations that Kafka's clients accept. A random password needs no more.
const ITERATIONS: u32 = 4096;
const SALT_BYTES: usize = 16;

/// Returns 128 random bits as 32 hexadecimal digits, which no client's settings need to escape.
pub fn draw_password() -> String {
    format!("{:032x}", u128::from_be_bytes(random()))
}

/// Returns the user `name` with verifiers for `password`, each with a new salt.
pub fn new_user(name: &str, password: &str) -> User {
    let verifier = |hash| Some(derive(hash, password, &random::<SALT_BYTES>(), ITERATIONS));
    User {
        name: name.to_owned(),
        sha256: verifier(ScramHash::Sha256),
        sha512: verifier(ScramHash::Sha512),
        is_by_mechanism: false,
    }
}

/// Returns a stand-in for a verifier that does not exist. No password fits it. Its salt depends
/// only on the secret `key` and on `name`, so a stranger cannot tell it from one of [`new_user`].
pub fn stand_in(hash: ScramHash, name: &str, key: &[u8]) -> Verifier {
    Verifier {
        iterations: ITERATIONS,
        salt: sign(hash, key, name.as_bytes())[..SALT_BYTES].to_vec(),
        stored_key: vec![0; hash.bytes()],
        server_key: vec![0; hash.bytes()],
    }
}

/// Returns whether `password` fits `known`. This hashes thousands of times, so a server must call
/// it on a thread that may block. The comparison takes constant time.
pub fn is_password(hash: ScramHash, known: &Verifier, password: &str) -> bool {
    let given = derive(hash, password, &known.salt, known.iterations);
    given.stored_key.ct_eq(&known.stored_key).into()
}

/// Checks a client's `proof` of the messages in `transcript`. If it is right, returns the
/// signature with which the server proves itself. The comparison takes constant time.
pub fn check_proof(
    hash: ScramHash,
    known: &Verifier,
    transcript: &str,
    proof: &[u8],
) -> Option<Vec<u8>> {
    let mask = sign(hash, &known.stored_key, transcript.as_bytes());
    let client_key = Vec::from_iter(mask.iter().zip(proof).map(|(a, b)| a ^ b));
    let fits: bool = digest(hash, &client_key).ct_eq(&known.stored_key).into();
    (fits && proof.len() == mask.len())
        .then(|| sign(hash, &known.server_key, transcript.as_bytes()))
}

/// Returns the verifier for a password that a client has `salted` itself.
pub fn verifier(hash: ScramHash, salted: &[u8], salt: &[u8], iterations: u32) -> Verifier {
    Verifier {
        iterations,
        salt: salt.to_vec(),
        stored_key: digest(hash, &sign(hash, salted, b"Client Key")),
        server_key: sign(hash, salted, b"Server Key"),
    }
}

fn derive(hash: ScramHash, password: &str, salt: &[u8], iterations: u32) -> Verifier {
    let algorithm = match hash {
        ScramHash::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
        ScramHash::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
    };
    let rounds = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
    let mut salted = vec![0; hash.bytes()];
    pbkdf2::derive(algorithm, rounds, salt, password.as_bytes(), &mut salted);
    verifier(hash, &salted, salt, iterations)
}

fn hmac(hash: ScramHash) -> hmac::Algorithm {
    match hash {
        ScramHash::Sha256 => hmac::HMAC_SHA256,
        ScramHash::Sha512 => hmac::HMAC_SHA512,
    }
}

fn sign(hash: ScramHash, key: &[u8], data: &[u8]) -> Vec<u8> {
    let tag = hmac::sign(&hmac::Key::new(hmac(hash), key), data);
    tag.as_ref().to_vec()
}

fn digest(hash: ScramHash, data: &[u8]) -> Vec<u8> {
    let sum = digest::digest(hmac(hash).digest_algorithm(), data);
    sum.as_ref().to_vec()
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
        let hash = ScramHash::Sha256;
        let salt = bytes(&[0x5b6d99689d12358eeca04b141236fa81]);
        let known = derive(hash, "pencil", &salt, 4096);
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
        let check = |said: &str, proof: &[u8]| check_proof(hash, &known, said, proof);
        assert_eq!(check(&said, &proof), Some(signature));
        assert_eq!(check(&said[1..], &proof), None);
        assert_eq!(check(&said, &proof.repeat(2)), None);
        assert_eq!(check(&said, &[]), None);
        assert!(is_password(hash, &known, "pencil") && !is_password(hash, &known, "pencil "));
    }

    #[test]
    fn an_unknown_user_looks_like_a_real_one_and_keeps_its_salt() {
        let user = new_user("ann", "secret");
        for hash in [ScramHash::Sha256, ScramHash::Sha512] {
            let real = user.verifier(hash).expect("it has both");
            let made_up = stand_in(hash, "bob", b"key");
            assert_eq!(made_up.iterations, real.iterations);
            assert_eq!(made_up.salt.len(), real.salt.len());
            let salt = |name: &str, key: &[u8]| stand_in(hash, name, key).salt;
            assert_eq!(salt("bob", b"key"), made_up.salt);
            assert_ne!(salt("eve", b"key"), made_up.salt);
            assert_ne!(salt("bob", b"other"), made_up.salt);
            assert!(is_password(hash, real, "secret") && !is_password(hash, &made_up, ""));
        }
    }
}
