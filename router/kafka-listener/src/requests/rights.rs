//! Tells a client what it may do, so that a console can offer only that.

use router_kafka_core::acls::Numbered;
use router_service::Session;
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation::{
    Alter, AlterConfigs, ClusterAction, Create, Delete, Describe, DescribeConfigs, IdempotentWrite,
    Read, Write,
};

/// Returns Kafka's bit set of the client's operations on `resource`. It is empty if the client may
/// not describe the resource.
pub fn authorized_operations(session: &Session, resource: Resource<'_>) -> i32 {
    if !session.may(Describe, resource) {
        return 0;
    }
    let operations: &[_] = match resource {
        Resource::Topic(_) => &[
            Read,
            Write,
            Create,
            Delete,
            Alter,
            Describe,
            DescribeConfigs,
            AlterConfigs,
        ],
        Resource::Group(_) => &[Read, Delete, Describe],
        Resource::TransactionalId(_) => &[Write, Describe],
        Resource::Cluster | Resource::ProcessName(_) => &[
            Create,
            Alter,
            Describe,
            ClusterAction,
            DescribeConfigs,
            AlterConfigs,
            IdempotentWrite,
        ],
    };
    let allowed = operations.iter().filter(|it| session.may(**it, resource));
    allowed.map(|it| 1_i32 << it.number()).sum()
}
