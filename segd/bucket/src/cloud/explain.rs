//! Turns the errors of `object_store` into one line with a cause and a remedy, and without secrets.
//!
//! The library's own texts contain whole URLs, and answers in which servers repeat key ids and
//! signatures. So a line takes only the host from a request, and only the status and the code from
//! an answer. All other text is scrubbed.

use super::http::element;
use super::provider::{Provider, Variables};
use object_store::client::{HttpError, HttpErrorKind};
use object_store::{Error, RetryError};

/// The longest cause, in characters. It leaves room for a remedy in a line of 300.
const CAUSE_CHARS: usize = 170;
/// A longer word is scrubbed, because it may be a token. Error codes are shorter.
const LONGEST_WORD: usize = 39;
/// The shortest value of an environment variable that is scrubbed. A shorter one would match
/// ordinary words.
const SHORTEST_SECRET: usize = 6;

type Cause = dyn std::error::Error + 'static;

fn causes(error: &Error) -> impl Iterator<Item = &Cause> {
    std::iter::successors(Some(error as &Cause), |&cause| cause.source())
}

fn request(error: &Error) -> Option<&RetryError> {
    causes(error).find_map(|cause| cause.downcast_ref())
}

/// Returns how a request failed without an answer.
fn transport(error: &Error) -> Option<HttpErrorKind> {
    causes(error).find_map(|cause| cause.downcast_ref().map(HttpError::kind))
}

fn status(error: &Error) -> Option<u16> {
    Some(request(error)?.status()?.as_u16())
}

/// Returns the server's name for the error, such as `NoSuchBucket`.
fn code(error: &Error) -> Option<&str> {
    let code = element(request(error)?.body()?, "Code")?;
    code.chars()
        .all(|c| c.is_ascii_alphabetic())
        .then_some(code)
}

fn lacks_bucket(error: &Error) -> bool {
    matches!(code(error), Some("NoSuchBucket" | "ContainerNotFound"))
}

pub(super) fn lacks_object(error: &Error) -> bool {
    matches!(error, Error::NotFound { .. }) && !lacks_bucket(error)
}

pub(super) fn starts_beyond_end(error: &Error) -> bool {
    status(error) == Some(416)
}

/// Returns the URL of the failed request without its scheme. The library only prints it, and not
/// even that if it contains a token.
fn target(error: &Error) -> Option<String> {
    let text = request(error)?.to_string();
    let (_, url) = text.split(' ').nth(3)?.split_once("://")?;
    (!url.contains('@')).then(|| url.to_owned())
}

pub(super) fn explain(error: &Error, provider: Provider, variables: &Variables) -> String {
    let target = target(error).unwrap_or_else(|| "the bucket".to_owned());
    let host = target.split(['/', '?']).next().unwrap_or_default();
    let innermost = causes(error)
        .last()
        .map(Cause::to_string)
        .unwrap_or_default();
    let cause = if let Some(status) = request(error).and_then(RetryError::status) {
        let code = scrub(code(error).unwrap_or_default(), variables);
        format!("{host} answered {status} {code}")
    } else if request(error).is_some() || transport(error).is_some() {
        format!(
            "a request to {host} failed: {}",
            scrub(&innermost, variables)
        )
    } else {
        let mut text = error.to_string();
        if !text.contains(&innermost) {
            text = format!("{text}: {innermost}");
        }
        format!("the bucket's client failed: {}", scrub(&text, variables))
    };
    let cause = String::from_iter(cause.chars().take(CAUSE_CHARS));
    let remedy = remedy(error, &target, &innermost, provider);
    format!("{}; {remedy}", cause.trim_end())
}

fn remedy(error: &Error, target: &str, innermost: &str, provider: Provider) -> String {
    let family = provider.family();
    let endpoint = provider.endpoint_variable();
    let credentials = provider.credential_variables();
    let says = |words: &[&str]| words.iter().any(|word| innermost.contains(word));
    let roles = ["169.254.", "metadata.google.internal"];
    if roles.iter().any(|host| target.starts_with(host)) || target.contains("/latest/api/token") {
        return format!("segd has no credentials: set {credentials}, or give it a cloud role");
    }
    match (status(error), code(error)) {
        _ if lacks_bucket(error) => "create the bucket, or correct its URL".to_owned(),
        (_, Some("RequestTimeTooSkewed")) => "set this machine's clock".to_owned(),
        (_, Some("InvalidObjectState" | "BlobArchived")) => {
            "restore the object from the archive, and remove the rule that archived it".to_owned()
        }
        (_, Some("AuthorizationHeaderMalformed")) => "check AWS_REGION".to_owned(),
        (Some(401 | 403), _) | (_, Some("ExpiredToken" | "InvalidToken")) => {
            format!("check {credentials} or the cloud role, and what they may do")
        }
        (Some(429 | 500..), _) => "the server is busy or broken: see its status".to_owned(),
        (Some(_), _) => format!("check the bucket's URL and the {family}* variables"),
        _ if says(&["redirect"]) => format!("check the region and {endpoint}"),
        _ if says(&["URL scheme is not allowed"]) => {
            format!("use https in {endpoint}, or set {family}ALLOW_HTTP=true")
        }
        _ if says(&["CA certificates", "UnknownIssuer"]) => {
            "install the CA certificates, or name their file in SSL_CERT_FILE".to_owned()
        }
        _ if says(&["ProtocolVersion", "HandshakeFailure", "incompatible"]) => {
            "let the server speak TLS 1.3".to_owned()
        }
        _ if transport(error).is_some_and(|kind| kind != HttpErrorKind::InvalidRequest) => {
            format!("check the server, the network and {endpoint}")
        }
        _ => format!("check the {family}* variables"),
    }
}

/// Returns `text` as one line, without the variables' values, and without all else that may be a
/// secret: documents, quotations, queries, user info and long words.
fn scrub(text: &str, variables: &Variables) -> String {
    let mut text = text.to_owned();
    let mut secrets = Vec::from_iter(variables);
    // One value may contain another.
    secrets.sort_by_key(|(_, value)| std::cmp::Reverse(value.len()));
    for (name, value) in secrets {
        if value.len() >= SHORTEST_SECRET {
            text = text.replace(value, &format!("${name}"));
        }
    }
    let text = text.split(['<', '{']).next().unwrap_or_default();
    let is_variable = |part: &str| {
        part.strip_prefix('$')
            .is_some_and(|name| variables.contains_key(name))
    };
    let unquoted = String::from_iter(text.split('"').enumerate().map(|(index, part)| {
        if index % 2 == 0 || is_variable(part) {
            part
        } else {
            "..."
        }
    }));
    let words = unquoted.split(|c: char| c.is_whitespace() || c.is_control());
    let words = words.filter(|word| !word.is_empty()).map(|word| {
        let hidden = word.contains(['?', '@', '=', '&']) || word.len() > LONGEST_WORD;
        if hidden && !is_variable(word.trim_end_matches([':', ','])) {
            "..."
        } else {
            word
        }
    });
    Vec::from_iter(words).join(" ")
}

#[test]
fn scrubbing_leaves_the_words_and_removes_what_may_be_secret() {
    let variables = Variables::from([("AWS_KEY".to_owned(), "hunter22".to_owned())]);
    let long = format!("token {} expired", "a".repeat(40));
    for (text, scrubbed) in [
        ("bad key \"hunter22\" here", "bad key $AWS_KEY here"),
        (
            "invalid type: string \"secret\"",
            "invalid type: string ...",
        ),
        ("GET https://a/b?sig=secret\r\nfailed", "GET ... failed"),
        ("proxy http://me:secret@a is away", "proxy ... is away"),
        ("got <Error>secret</Error>", "got"),
        ("got {'token': 'secret'}", "got"),
        (&long, "token ... expired"),
    ] {
        assert_eq!(scrub(text, &variables), scrubbed);
    }
}
