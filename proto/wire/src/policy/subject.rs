//! The two ways in which ACLs name a certificate, and the text of a subject (ADR 125).
//!
//! A subject is written as Kafka writes it by default, which is Java's form of RFC 2253: the last
//! attribute first, without spaces, and with all but nine types as numbers and hexadecimal values.

use crate::access::{CERTIFICATE_PREFIX, Principal, USER_PREFIX};
use crate::choice::{Choice, UnknownWord};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use strum::{Display, EnumMessage, EnumString, VariantArray, VariantNames};

/// The types of attributes that have a keyword, by their object identifiers.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];
/// A backslash precedes each of these characters in a value.
const ESCAPED: &str = ",=+<>#;\"\\";

/// Which part of a certificate is its principal.
#[derive(
    Default, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
#[derive(Display, EnumMessage, EnumString, VariantArray, VariantNames)]
#[strum(serialize_all = "kebab-case")]
#[strum(parse_err_ty = UnknownWord, parse_err_fn = Self::unknown)]
pub enum CertificateNames {
    /// Its common name, as in `User:CN=reports`.
    #[default]
    CommonName,
    /// Its whole subject, as in `User:CN=reports,OU=guests,O=Shop`.
    Subject,
}

impl Choice for CertificateNames {
    const SETTING: &str = "certificate names";
}

/// Writes one attribute of a subject. `text` is its value if that is a string, and `der` the
/// value's encoding.
pub fn write_attribute(oid: &str, text: Option<&str>, der: &[u8]) -> String {
    let keyword = KEYWORDS.iter().find(|it| it.0 == oid).map(|it| it.1);
    match keyword.zip(text) {
        Some((keyword, text)) => format!("{keyword}={}", escape(text)),
        None => {
            let digits = String::from_iter(der.iter().map(|byte| format!("{byte:02x}")));
            format!("{}=#{digits}", keyword.unwrap_or(oid))
        }
    }
}

fn escape(value: &str) -> String {
    let start = value.len() - value.trim_start_matches(' ').len();
    let end = value.trim_end_matches(' ').len();
    let mut escaped = String::new();
    for (at, it) in value.char_indices() {
        if ESCAPED.contains(it) || !(start..end).contains(&at) {
            escaped.push('\\');
        }
        escaped.push(it);
    }
    escaped
}

/// Returns the type and the unescaped value of each attribute of `subject`, or `None` unless
/// [`write_attribute`] writes them exactly so.
pub fn parse_subject(subject: &str) -> Option<Vec<(&str, String)>> {
    let mut attributes = Vec::new();
    let mut rest = subject;
    loop {
        let (kind, after) = rest.split_once('=')?;
        let (value, length) = read_value(after)?;
        let written = &after[..length];
        let has_keyword = KEYWORDS.iter().any(|it| it.1 == kind);
        let is_sound = match written.strip_prefix('#') {
            Some(digits) => is_hexadecimal(digits) && (has_keyword || is_other_oid(kind)),
            None => has_keyword && escape(&value) == written,
        };
        is_sound.then_some(())?;
        attributes.push((kind, value));
        match after.get(length + 1..) {
            Some(next) => rest = next,
            None => return Some(attributes),
        }
    }
}

/// Returns the unescaped value at the start of `text`, and how many bytes it takes there.
fn read_value(text: &str) -> Option<(String, usize)> {
    let mut value = String::new();
    let mut characters = text.char_indices();
    while let Some((at, it)) = characters.next() {
        match it {
            ',' | '+' => return Some((value, at)),
            '\\' => value.push(characters.next()?.1),
            _ => value.push(it),
        }
    }
    Some((value, text.len()))
}

fn is_hexadecimal(digits: &str) -> bool {
    let is_digit = |it: char| matches!(it, '0'..='9' | 'a'..='f');
    !digits.is_empty() && digits.len().is_multiple_of(2) && digits.chars().all(is_digit)
}

fn is_other_oid(kind: &str) -> bool {
    let is_number = |part: &str| !part.is_empty() && part.bytes().all(|it| it.is_ascii_digit());
    kind.contains('.') && kind.split('.').all(is_number) && KEYWORDS.iter().all(|it| it.0 != kind)
}

/// Returns the principal that the holder of the subject in `principal` has by its common name.
/// `None` unless `principal` has a subject with exactly one common name.
pub fn by_common_name(principal: &str) -> Option<Arc<str>> {
    let mut attributes = parse_subject(principal.strip_prefix(USER_PREFIX)?)?;
    attributes.retain(|(kind, _)| *kind == "CN");
    let [(_, name)] = &attributes[..] else {
        return None;
    };
    Some(Principal::user_of_certificate(name)).filter(|it| **it != *CERTIFICATE_PREFIX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_are_written_as_java_writes_them() {
        let common = |text| write_attribute("2.5.4.3", Some(text), &[]);
        assert_eq!(common("Shop, Inc."), r"CN=Shop\, Inc.");
        assert_eq!(common("  a b=#é "), r"CN=\ \ a b\=\#é\ ");
        assert_eq!(write_attribute("2.5.4.3", None, &[2, 1, 10]), "CN=#02010a");
        assert_eq!(
            write_attribute("1.2.840.113549.1.9.1", Some("a"), &[0x16, 1, b'a']),
            "1.2.840.113549.1.9.1=#160161"
        );
    }

    #[test]
    fn only_the_written_form_of_a_subject_parses() {
        for sound in [r"CN=a\,b+UID=7,DC=x", "1.2.3=#0c00,O=Shop", r"CN=\ a"] {
            assert!(parse_subject(sound).is_some(), "{sound}");
        }
        let wrong = [
            "",
            "CN=a,",
            "CN=a, O=b",
            "cn=a",
            "CN=a,b",
            "CN=a ",
            "CN=a=b",
            r"CN=\a",
            "CN=a\\",
            "CN=a/O=b",
            "EMAILADDRESS=a@b",
            "1.2.3=text",
            "1.2.3=#0C00",
            "2.5.4.3=#0c00",
        ];
        for wrong in wrong {
            assert_eq!(parse_subject(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn only_a_subject_with_one_common_name_has_a_principal_by_that() {
        let found = by_common_name(r"User:OU=x,CN=Shop\, Inc.");
        assert_eq!(found.as_deref(), Some("User:CN=Shop, Inc."));
        for other in ["User:CN=a,CN=Users", "User:O=Shop", "User:ann", "User:CN="] {
            assert_eq!(by_common_name(other), None, "{other}");
        }
    }
}
