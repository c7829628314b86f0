//! Holds the ACLs in sorted maps, so that a look-up or a change takes logarithmic time.

use super::acl::{ANY_NAME, Acl, Effect, Operation, Pattern, ResourceType};
use super::subject::CertificateNames;
use super::user::check_new_principal;
use std::collections::BTreeMap;
use std::ops::Bound;

/// Stands between the principal and the name in a key. No valid principal contains it.
const SEPARATOR: &str = "\0";

/// What an ACL says about its principal and resource.
type Permission = (Effect, Operation);
/// The sorted permissions under each [`key_of`]. No list is empty.
type Table = BTreeMap<String, Vec<Permission>>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct AclIndex {
    /// No table is empty, so equal ACLs give equal indexes.
    tables: BTreeMap<(ResourceType, Pattern), Table>,
    pub(super) count: usize,
    /// For each way to name certificates, counts the ACLs of each principal that no login can
    /// have. These ACLs never match.
    unmatchable: [BTreeMap<String, usize>; 2],
}

fn key_of(principal: &str, name: &str) -> String {
    [principal, SEPARATOR, name].concat()
}

/// Returns the ACLs that one entry of a table stands for.
fn acls_in<'a>(
    (resource_type, pattern): (ResourceType, Pattern),
    (key, permissions): (&'a String, &'a Vec<Permission>),
) -> impl Iterator<Item = Acl> + 'a {
    let (principal, name) = key.split_once(SEPARATOR).expect("a key has a separator");
    permissions.iter().map(move |&(effect, operation)| Acl {
        principal: principal.to_owned(),
        effect,
        operation,
        resource_type,
        pattern,
        name: name.to_owned(),
    })
}

impl AclIndex {
    pub(super) fn contains(&self, acl: &Acl) -> bool {
        let table = self.tables.get(&(acl.resource_type, acl.pattern));
        let list = table.and_then(|table| table.get(&key_of(&acl.principal, &acl.name)));
        list.is_some_and(|list| list.contains(&(acl.effect, acl.operation)))
    }

    /// Adds or removes `acl`, and returns whether that was a change.
    pub(super) fn set(&mut self, acl: &Acl, is_present: bool) -> bool {
        if self.contains(acl) == is_present {
            return false;
        }
        let kind = (acl.resource_type, acl.pattern);
        let key = key_of(&acl.principal, &acl.name);
        let table = self.tables.entry(kind).or_default();
        let mut list = table.remove(&key).unwrap_or_default();
        match list.binary_search(&(acl.effect, acl.operation)) {
            Ok(at) => {
                list.remove(at);
                self.count -= 1;
            }
            Err(at) => {
                list.insert(at, (acl.effect, acl.operation));
                self.count += 1;
            }
        }
        if !list.is_empty() {
            table.insert(key, list);
        } else if table.is_empty() {
            self.tables.remove(&kind);
        }
        for names in [CertificateNames::CommonName, CertificateNames::Subject] {
            if check_new_principal(&acl.principal, names).is_err() {
                let counts = &mut self.unmatchable[names as usize];
                let before = counts.remove(&acl.principal).unwrap_or(0);
                let count = if is_present { before + 1 } else { before - 1 };
                if count > 0 {
                    counts.insert(acl.principal.clone(), count);
                }
            }
        }
        true
    }

    /// Returns the principals that have ACLs, and that no login has under these `names`.
    pub(super) fn unmatchable(&self, names: CertificateNames) -> impl Iterator<Item = &String> {
        self.unmatchable[names as usize].keys()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = Acl> {
        let tables = self.tables.iter();
        tables.flat_map(|(&kind, table)| table.iter().flat_map(move |entry| acls_in(kind, entry)))
    }

    /// Returns the ACLs that name exactly this principal.
    pub(super) fn of(&self, principal: &str) -> impl Iterator<Item = Acl> {
        self.tables.iter().flat_map(move |(&kind, table)| {
            let start = key_of(principal, "");
            let entries = table.range(start.clone()..);
            let own = entries.take_while(move |(key, _)| key.starts_with(&start));
            own.flat_map(move |entry| acls_in(kind, entry))
        })
    }

    /// Adds to `found` the ACLs of exactly this principal whose patterns match `name`.
    pub(super) fn find(&self, principal: &str, of: ResourceType, name: &str, found: &mut Vec<Acl>) {
        let literal = (of, Pattern::Literal);
        let prefixed = (of, Pattern::Prefixed);
        let key = key_of(principal, name);
        if let Some(table) = self.tables.get(&literal) {
            let any = table.get_key_value(&key_of(principal, ANY_NAME));
            for entry in any.into_iter().chain(table.get_key_value(&key)) {
                found.extend(acls_in(literal, entry));
            }
        }
        let Some(table) = self.tables.get(&prefixed) else {
            return;
        };
        // The prefixes of `key` sort before it, with other keys between them. Each remaining prefix
        // is also a prefix of such a key, so the search continues at what the two have in common.
        let mut end = Bound::Included(key.as_str());
        while let Some(entry) = table.range::<str, _>((Bound::Unbounded, end)).next_back() {
            let pairs = entry.0.chars().zip(key.chars());
            let equal = pairs.take_while(|(theirs, ours)| theirs == ours);
            let shared: usize = equal.map(|(it, _)| it.len_utf8()).sum();
            if shared <= principal.len() {
                break;
            }
            end = if shared == entry.0.len() {
                found.extend(acls_in(prefixed, entry));
                Bound::Excluded(&key[..shared])
            } else {
                Bound::Included(&key[..shared])
            };
        }
    }
}
