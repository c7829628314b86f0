//! Reads and writes the messages of a login by PLAIN (RFC 4616), SCRAM (RFC 5802) or OAUTHBEARER
//! (RFC 7628). It hashes nothing: the shell checks the password, the proof or the token (ADR 72).

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use thiserror::Error;

/// The most bytes of a request from a client that has not logged in.
pub const MAX_LOGIN_BYTES: usize = 4 << 10;
/// The same for the request that has a token. A token may list hundreds of groups.
pub const MAX_TOKEN_BYTES: usize = 32 << 10;
/// The first step of refusing a token. The client confirms it, and then gets the reason.
pub const BEARER_REFUSAL: &str = r#"{"status":"invalid_token"}"#;

/// Why a login fails. The client and the log get the text, so it quotes nothing that was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum LoginError {
    #[error("the user name or the password is wrong")]
    Credentials,
    #[error("the login does not follow its SASL mechanism; check the client")]
    Malformed,
    #[error("a user cannot act as another one; give the client no authorization id")]
    OtherUser,
    #[error(
        "the client has changed the SCRAM nonce, as librdkafka does before 2.6.1; update it, or \
         set sasl.mechanism to PLAIN"
    )]
    Nonce,
}

/// The only message of PLAIN.
pub struct Plain<'a> {
    pub user: &'a str,
    pub password: &'a str,
}

impl<'a> Plain<'a> {
    pub fn parse(message: &'a [u8]) -> Result<Self, LoginError> {
        let (acts_as, rest) = cut(text(message)?, '\0')?;
        let (user, password) = cut(rest, '\0')?;
        if !acts_as.is_empty() && acts_as != user {
            return Err(LoginError::OtherUser);
        }
        Ok(Plain { user, password })
    }
}

/// The client's message of OAUTHBEARER.
pub struct Bearer<'a> {
    pub token: &'a str,
    /// The authorization id, or an empty text.
    pub acts_as: &'a str,
}

impl<'a> Bearer<'a> {
    /// Ignores extensions, and refuses channel binding.
    pub fn parse(message: &'a [u8]) -> Result<Self, LoginError> {
        let (binding, rest) = cut(text(message)?, ',')?;
        let (acts_as, pairs) = cut(rest, ',')?;
        let acts_as = acts_as
            .strip_prefix("a=")
            .or(acts_as.is_empty().then_some(""));
        let pairs = pairs
            .strip_prefix('\x01')
            .and_then(|it| it.strip_suffix("\x01\x01"));
        let pairs = pairs.ok_or(LoginError::Malformed)?.split('\x01');
        let mut values = pairs.filter_map(|pair| pair.strip_prefix("auth="));
        let (scheme, token) = cut(values.next().unwrap_or_default(), ' ')?;
        let is_sound = matches!(binding, "n" | "y")
            && scheme.eq_ignore_ascii_case("bearer")
            && values.next().is_none();
        let acts_as = acts_as.filter(|_| is_sound).ok_or(LoginError::Malformed)?;
        let token = token.trim_start_matches(' ');
        Ok(Bearer { token, acts_as })
    }
}

/// The client's first message of SCRAM.
pub struct ClientFirst<'a> {
    /// The name keeps SCRAM's escapes for `=` and `,`, because no user's name has either.
    pub user: &'a str,
    /// The start of the message, which the final one must repeat.
    header: &'a str,
    /// The rest of the message.
    bare: &'a str,
    nonce: &'a str,
}

impl<'a> ClientFirst<'a> {
    /// Refuses channel binding, which Kafka does not offer either. Ignores optional extensions.
    pub fn parse(message: &'a [u8]) -> Result<Self, LoginError> {
        let message = text(message)?;
        let (binding, rest) = cut(message, ',')?;
        let (acts_as, bare) = cut(rest, ',')?;
        let (user, nonce) = first_two(bare, "n=", "r=")?;
        if !matches!(binding, "n" | "y") || nonce.is_empty() {
            return Err(LoginError::Malformed);
        }
        if !acts_as.is_empty() && acts_as.strip_prefix("a=") != Some(user) {
            return Err(LoginError::OtherUser);
        }
        Ok(ClientFirst {
            user,
            header: &message[..message.len() - bare.len()],
            bare,
            nonce,
        })
    }

    /// Answers with the user's `salt` and `iterations`. Nobody must be able to predict `random`.
    pub fn challenge(self, salt: &[u8], iterations: u32, random: u128) -> Challenge<'a> {
        let nonce = format!("{}{random:032x}", self.nonce);
        Challenge {
            message: format!("r={nonce},s={},i={iterations}", STANDARD.encode(salt)),
            first: self,
            nonce,
        }
    }
}

/// The router's first message of SCRAM, with what it needs to check the answer.
pub struct Challenge<'a> {
    pub message: String,
    first: ClientFirst<'a>,
    nonce: String,
}

impl Challenge<'_> {
    /// Returns the text that the proof in `last` must sign. Fails unless `last` repeats exactly the
    /// header and the nonce of this login.
    pub fn transcript(&self, last: &ClientFinal<'_>) -> Result<String, LoginError> {
        if last.header != STANDARD.encode(self.first.header) {
            return Err(LoginError::Malformed);
        }
        if last.nonce != self.nonce {
            return Err(LoginError::Nonce);
        }
        Ok([self.first.bare, self.message.as_str(), last.signed].join(","))
    }
}

/// The client's final message of SCRAM.
pub struct ClientFinal<'a> {
    pub proof: Vec<u8>,
    /// The header of the first message, in base64.
    header: &'a str,
    nonce: &'a str,
    /// The message without its proof.
    signed: &'a str,
}

impl<'a> ClientFinal<'a> {
    pub fn parse(message: &'a [u8]) -> Result<Self, LoginError> {
        let parts = text(message)?.rsplit_once(",p=");
        let (signed, proof) = parts.ok_or(LoginError::Malformed)?;
        let (header, nonce) = first_two(signed, "c=", "r=")?;
        Ok(ClientFinal {
            proof: STANDARD.decode(proof).map_err(|_| LoginError::Malformed)?,
            header,
            nonce,
            signed,
        })
    }
}

/// Returns the router's final message of SCRAM.
pub fn server_final(signature: &[u8]) -> String {
    format!("v={}", STANDARD.encode(signature))
}

fn text(message: &[u8]) -> Result<&str, LoginError> {
    std::str::from_utf8(message).map_err(|_| LoginError::Malformed)
}

fn cut(text: &str, at: char) -> Result<(&str, &str), LoginError> {
    text.split_once(at).ok_or(LoginError::Malformed)
}

/// Returns the values of the first two attributes of `list`, which must begin with these keys.
fn first_two<'a>(list: &'a str, one: &str, two: &str) -> Result<(&'a str, &'a str), LoginError> {
    let mut attributes = list.split(',');
    let first = attributes.next().and_then(|it| it.strip_prefix(one));
    let second = attributes.next().and_then(|it| it.strip_prefix(two));
    first.zip(second).ok_or(LoginError::Malformed)
}

#[cfg(test)]
mod tests {
    use super::LoginError::*;
    use super::*;

    #[test]
    fn the_final_message_must_repeat_the_whole_nonce_and_the_header() {
        let first = ClientFirst::parse(b"n,,n=ann,r=abc,x=1").unwrap();
        let challenge = first.challenge(b"salt", 9, 7);
        let nonce = format!("abc{:032}", 7);
        let answer = |header: &str, nonce: &str| {
            let message = format!("c={header},r={nonce},p=AAAA");
            let last = ClientFinal::parse(message.as_bytes()).unwrap();
            challenge.transcript(&last)
        };
        let signed = format!("n=ann,r=abc,x=1,r={nonce},s=c2FsdA==,i=9,c=biws,r={nonce}");
        assert_eq!(answer("biws", &nonce), Ok(signed));
        assert_eq!(answer("eSws", &nonce), Err(Malformed));
        for wrong in [format!("abc{nonce}"), format!("{nonce}0"), "abc".into()] {
            assert_eq!(answer("biws", &wrong), Err(Nonce));
        }
        assert!(Nonce.to_string().contains("PLAIN"));
    }

    #[test]
    fn a_bearer_message_has_exactly_one_token() {
        let parse = |message: &str| {
            let message = message.replace('|', "\x01");
            Bearer::parse(message.as_bytes()).map(|it| format!("{}/{}", it.acts_as, it.token))
        };
        assert_eq!(parse("n,,|auth=Bearer t||").as_deref(), Ok("/t"));
        let extended = parse("n,a=ann,|host=a,b|auth=bearer  t|x=1||");
        assert_eq!(extended.as_deref(), Ok("ann/t"));
        for wrong in [
            "|",
            "n,,||",
            "n,,|auth=Bearer t|",
            "n,ann,|auth=Bearer t||",
            "p=x,,|auth=Bearer t||",
            "n,,|auth=Basic t||",
            "n,,|auth=Bearer t|auth=Bearer u||",
        ] {
            assert_eq!(parse(wrong), Err(Malformed), "{wrong}");
        }
    }

    #[test]
    fn a_first_message_names_one_user_and_demands_nothing() {
        let scram = |message: &str| ClientFirst::parse(message.as_bytes()).err();
        assert_eq!(scram("y,a=ann,n=ann,r=1"), None);
        assert_eq!(scram("n,a=bob,n=ann,r=1"), Some(OtherUser));
        for wrong in ["", "n,,n=ann,r=", "p=x,,n=ann,r=1", "n,,m=1,n=ann,r=1"] {
            assert_eq!(scram(wrong), Some(Malformed), "{wrong}");
        }
        let plain = |message: &str| Plain::parse(message.as_bytes()).err();
        assert_eq!(plain("ann\0ann\0secret"), None);
        assert_eq!(plain("bob\0ann\0secret"), Some(OtherUser));
        assert_eq!(plain("ann\0secret"), Some(Malformed));
    }
}
