//! Translates between Kafka's ACL bindings and Seamlog's own ACLs (ADR 72).

use kafka_protocol::messages::DescribeAclsRequest;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::delete_acls_response::DeleteAclsMatchingAcl;
use kafka_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use kafka_protocol::protocol::StrBytes;
use seamlog_wire::policy::{
    Acl, AclFilter, CertificateNames, Effect, Operation, Pattern, PolicyChange, ResourceType,
};
use std::collections::BTreeMap;

/// In each numeric field of a filter, this selects all values.
const ANY: i8 = 1;
/// As the pattern of a filter, this selects each ACL that applies to the name.
const MATCH: i8 = 2;
/// The host of every ACL.
const ANY_HOST: &str = "*";

/// A part of an ACL for which Kafka has a number.
pub trait Numbered: Sized {
    fn number(self) -> i8;
    /// Returns `None` for a number that no ACL can have.
    fn from_number(number: i8) -> Option<Self>;
}

macro_rules! numbered {
    ($($kind:ident { $($variant:ident = $number:literal),* })*) => {$(
        impl Numbered for $kind {
            fn number(self) -> i8 {
                match self {
                    $($kind::$variant => $number,)*
                }
            }

            fn from_number(number: i8) -> Option<Self> {
                match number {
                    $($number => Some($kind::$variant),)*
                    _ => None,
                }
            }
        }
    )*};
}

numbered! {
    ResourceType { Topic = 2, Group = 3, Cluster = 4, TransactionalId = 5 }
    Pattern { Literal = 3, Prefixed = 4 }
    Effect { Deny = 2, Allow = 3 }
    Operation {
        All = 2, Read = 3, Write = 4, Create = 5, Delete = 6, Alter = 7, Describe = 8,
        ClusterAction = 9, DescribeConfigs = 10, AlterConfigs = 11, IdempotentWrite = 12
    }
}

/// Returns the checked ACL for `binding`, or the reason why there is none.
pub fn acl_of(binding: &AclCreation, names: CertificateNames) -> Result<Acl, String> {
    if binding.host.as_str() != ANY_HOST {
        return Err("an ACL applies to all hosts; give the host *".to_owned());
    }
    let acl = Acl {
        principal: binding.principal.to_string(),
        effect: Effect::from_number(binding.permission_type).ok_or("an ACL must allow or deny")?,
        operation: Operation::from_number(binding.operation).ok_or("no ACL has this operation")?,
        resource_type: ResourceType::from_number(binding.resource_type)
            .ok_or("an ACL must be about a topic, a group, a transactional id or the cluster")?,
        pattern: Pattern::from_number(binding.resource_pattern_type)
            .ok_or("an ACL's pattern must be literal or prefixed")?,
        name: binding.resource_name.to_string(),
    };
    let change = PolicyChange::AddAcl(acl.clone());
    change.check(names).map_err(|why| why.to_string())?;
    Ok(acl)
}

/// Returns the filter that selects the same ACLs, or `None` if it asks for what no ACL has.
pub fn filter_of(asked: &DeleteAclsFilter) -> Option<AclFilter> {
    if asked
        .host_filter
        .as_deref()
        .is_some_and(|it| it != ANY_HOST)
    {
        return None;
    }
    let covering = asked.pattern_type_filter == MATCH;
    let pattern = if covering {
        ANY
    } else {
        asked.pattern_type_filter
    };
    Some(AclFilter {
        principal: asked.principal_filter.as_deref().map(str::to_owned),
        effect: one_or_any(asked.permission_type)?,
        operation: one_or_any(asked.operation)?,
        resource_type: one_or_any(asked.resource_type_filter)?,
        pattern: one_or_any(pattern)?,
        name: asked.resource_name_filter.as_deref().map(str::to_owned),
        covering,
    })
}

/// Like [`filter_of`], for the same fields in DescribeAcls.
pub fn filter_in(request: DescribeAclsRequest) -> Option<AclFilter> {
    let same = DeleteAclsFilter::default()
        .with_resource_type_filter(request.resource_type_filter)
        .with_resource_name_filter(request.resource_name_filter)
        .with_pattern_type_filter(request.pattern_type_filter)
        .with_principal_filter(request.principal_filter)
        .with_host_filter(request.host_filter)
        .with_operation(request.operation)
        .with_permission_type(request.permission_type);
    filter_of(&same)
}

fn one_or_any<T: Numbered>(number: i8) -> Option<Option<T>> {
    if number == ANY {
        return Some(None);
    }
    T::from_number(number).map(Some)
}

/// Groups `acls` by their resources, for the answer to DescribeAcls.
pub fn described(acls: Vec<Acl>) -> Vec<DescribeAclsResource> {
    let mut resources: BTreeMap<_, Vec<AclDescription>> = BTreeMap::new();
    for acl in acls {
        let entry = AclDescription::default()
            .with_principal(StrBytes::from_string(acl.principal))
            .with_host(StrBytes::from_static_str(ANY_HOST))
            .with_operation(acl.operation.number())
            .with_permission_type(acl.effect.number());
        let resource = (acl.resource_type, acl.pattern, acl.name);
        resources.entry(resource).or_default().push(entry);
    }
    Vec::from_iter(resources.into_iter().map(|((kind, pattern, name), acls)| {
        DescribeAclsResource::default()
            .with_resource_type(kind.number())
            .with_pattern_type(pattern.number())
            .with_resource_name(StrBytes::from_string(name))
            .with_acls(acls)
    }))
}

/// Returns the entry for `acl` in the answer to DeleteAcls.
pub fn deleted(acl: Acl) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl::default()
        .with_error_message(None)
        .with_resource_type(acl.resource_type.number())
        .with_pattern_type(acl.pattern.number())
        .with_resource_name(StrBytes::from_string(acl.name))
        .with_principal(StrBytes::from_string(acl.principal))
        .with_host(StrBytes::from_static_str(ANY_HOST))
        .with_operation(acl.operation.number())
        .with_permission_type(acl.effect.number())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACL: &str = "deny User:ann write topic:team-*";
    const DELEGATION_TOKEN: i8 = 6;

    #[test]
    fn a_binding_never_becomes_a_wider_acl() {
        let acl = AclCreation::default()
            .with_resource_type(2)
            .with_resource_pattern_type(4)
            .with_resource_name("team-".into())
            .with_principal("User:ann".into())
            .with_host("*".into())
            .with_operation(4)
            .with_permission_type(2);
        assert_eq!(acl_of(&acl, Default::default()).unwrap().to_string(), ACL);
        for wrong in [
            acl.clone().with_host("10.0.0.1".into()),
            acl.clone().with_resource_type(DELEGATION_TOKEN),
            acl.clone().with_resource_pattern_type(MATCH),
            acl.clone().with_operation(ANY),
            acl.with_resource_name("".into()),
        ] {
            assert!(acl_of(&wrong, Default::default()).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn a_filter_for_what_no_acl_has_selects_nothing() {
        let acl: Acl = ACL.parse().unwrap();
        let selects = |it: DeleteAclsFilter| filter_of(&it).is_some_and(|it| it.matches(&acl));
        let filter = DeleteAclsFilter::default()
            .with_resource_type_filter(ANY)
            .with_pattern_type_filter(MATCH)
            .with_resource_name_filter(Some("team-a".into()))
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_operation(ANY)
            .with_permission_type(ANY);
        assert!(selects(filter.clone()));
        for other in [
            filter.clone().with_pattern_type_filter(ANY),
            filter.clone().with_host_filter(Some("10.0.0.1".into())),
            filter.clone().with_resource_type_filter(DELEGATION_TOKEN),
            filter.with_operation(0),
        ] {
            assert!(!selects(other));
        }
    }
}
