//! The requests that a router offers, with their versions and the layout of their fields.
//!
//! The guard (which checks a request's bounds), the decoder and the answer to ApiVersions all come
//! from this one table. Before you add a version, look at its tagged fields. The guard skips each
//! by its size, but the decoder ignores the size of one that it knows. So no array may lie in or
//! after a known tagged field.

use crate::guard::BadRequest;
use Field::{Array, Blob, Fixed, Since, Structs, Text, Until};
use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{self, ApiKey, ApiVersionsResponse};
use kafka_protocol::protocol::Decodable;
use std::ops::RangeInclusive;

/// One kind of request.
pub struct Api {
    pub key: ApiKey,
    /// Kafka's name for it, such as `ListOffsets`.
    pub name: &'static str,
    pub versions: RangeInclusive<i16>,
    pub(crate) fields: &'static [Field],
    /// Decodes a body that has passed the guard.
    pub(crate) decode: fn(&mut Bytes, i16) -> Result<Request, BadRequest>,
}

/// As much of a field's type as the guard needs to find its end.
pub(crate) enum Field {
    /// This many bytes.
    Fixed(usize),
    Text,
    Blob,
    /// An array of plain values.
    Array(&'static Field),
    /// An array of structs with these fields.
    Structs(&'static [Field]),
    /// A field that exists from this version on.
    Since(i16, &'static Field),
    /// A field that exists up to and including this version.
    Until(i16, &'static Field),
}

const I8: Field = Fixed(1);
const I16: Field = Fixed(2);
const I32: Field = Fixed(4);
const I64: Field = Fixed(8);
const F64: Field = Fixed(8);
const UUID: Field = Fixed(16);
/// An ACL binding, or a filter for bindings.
const ACL: &[Field] = &[I8, Text, I8, Text, Text, I8, I8];

macro_rules! offer {
    ($($key:ident($message:ident), $versions:expr, $fields:expr;)*) => {
        /// The body of a request.
        #[derive(Debug)]
        pub enum Request {
            $($key(messages::$message),)*
            /// ApiVersions in a version that the router does not know.
            UnknownApiVersions,
        }

        /// All kinds that a router offers.
        pub static APIS: &[Api] = &[$(Api {
            key: ApiKey::$key,
            name: stringify!($key),
            versions: $versions,
            fields: $fields,
            decode: |body, version| decode(body, version).map(Request::$key),
        },)*];
    };
}

offer! {
    Produce(ProduceRequest), 3..=11, &[Text, I16, I32, Structs(&[Text, Structs(&[I32, Blob])])];
    Fetch(FetchRequest), 4..=13, &[
        I32, I32, I32, I32, I8, Since(7, &I32), Since(7, &I32),
        Structs(&[
            Until(12, &Text), Since(13, &UUID),
            Structs(&[I32, Since(9, &I32), I64, Since(12, &I32), Since(5, &I64), I32]),
        ]),
        Since(7, &Structs(&[Until(12, &Text), Since(13, &UUID), Array(&I32)])),
        Since(11, &Text),
    ];
    ListOffsets(ListOffsetsRequest), 1..=10, &[
        I32, Since(2, &I8),
        Structs(&[Text, Structs(&[I32, Since(4, &I32), I64])]),
        Since(10, &I32),
    ];
    Metadata(MetadataRequest), 0..=12, &[
        Structs(&[Since(10, &UUID), Text]),
        Since(4, &I8), Since(8, &Until(10, &I8)), Since(8, &I8),
    ];
    OffsetCommit(OffsetCommitRequest), 2..=9, &[
        Text, I32, Text, Since(7, &Text), Until(4, &I64),
        Structs(&[Text, Structs(&[I32, I64, Since(6, &I32), Text])]),
    ];
    OffsetFetch(OffsetFetchRequest), 1..=9, &[
        Until(7, &Text),
        Until(7, &Structs(&[Text, Array(&I32)])),
        Since(8, &Structs(&[Text, Since(9, &Text), Since(9, &I32), Structs(&[Text, Array(&I32)])])),
        Since(7, &I8),
    ];
    FindCoordinator(FindCoordinatorRequest), 0..=4, &[
        Until(3, &Text), Since(1, &I8), Since(4, &Array(&Text)),
    ];
    JoinGroup(JoinGroupRequest), 0..=9, &[
        Text, I32, Since(1, &I32), Text, Since(5, &Text), Text,
        Structs(&[Text, Blob]),
        Since(8, &Text),
    ];
    Heartbeat(HeartbeatRequest), 0..=4, &[Text, I32, Text, Since(3, &Text)];
    LeaveGroup(LeaveGroupRequest), 0..=5, &[
        Text, Until(2, &Text),
        Since(3, &Structs(&[Text, Text, Since(5, &Text)])),
    ];
    SyncGroup(SyncGroupRequest), 0..=5, &[
        Text, I32, Text, Since(3, &Text), Since(5, &Text), Since(5, &Text),
        Structs(&[Text, Blob]),
    ];
    DescribeGroups(DescribeGroupsRequest), 0..=5, &[Array(&Text), Since(3, &I8)];
    ListGroups(ListGroupsRequest), 0..=5, &[Since(4, &Array(&Text)), Since(5, &Array(&Text))];
    SaslHandshake(SaslHandshakeRequest), 0..=1, &[Text];
    ApiVersions(ApiVersionsRequest), 0..=4, &[Since(3, &Text), Since(3, &Text)];
    CreateTopics(CreateTopicsRequest), 2..=7, &[
        Structs(&[Text, I32, I16, Structs(&[I32, Array(&I32)]), Structs(&[Text, Text])]),
        I32, I8,
    ];
    DeleteTopics(DeleteTopicsRequest), 1..=6, &[
        Since(6, &Structs(&[Text, UUID])),
        Until(5, &Array(&Text)), I32,
    ];
    DeleteRecords(DeleteRecordsRequest), 0..=2, &[Structs(&[Text, Structs(&[I32, I64])]), I32];
    InitProducerId(InitProducerIdRequest), 0..=4, &[Text, I32, Since(3, &I64), Since(3, &I16)];
    AddPartitionsToTxn(AddPartitionsToTxnRequest), 0..=3, &[
        Text, I64, I16, Structs(&[Text, Array(&I32)]),
    ];
    AddOffsetsToTxn(AddOffsetsToTxnRequest), 0..=3, &[Text, I64, I16, Text];
    EndTxn(EndTxnRequest), 0..=3, &[Text, I64, I16, I8];
    TxnOffsetCommit(TxnOffsetCommitRequest), 0..=3, &[
        Text, Text, I64, I16, Since(3, &I32), Since(3, &Text), Since(3, &Text),
        Structs(&[Text, Structs(&[I32, I64, Since(2, &I32), Text])]),
    ];
    DescribeAcls(DescribeAclsRequest), 1..=3, ACL;
    CreateAcls(CreateAclsRequest), 1..=3, &[Structs(ACL)];
    DeleteAcls(DeleteAclsRequest), 1..=3, &[Structs(ACL)];
    DescribeConfigs(DescribeConfigsRequest), 1..=4, &[
        Structs(&[I8, Text, Array(&Text)]),
        I8, Since(3, &I8),
    ];
    AlterConfigs(AlterConfigsRequest), 0..=2, &[Structs(&[I8, Text, Structs(&[Text, Text])]), I8];
    DescribeLogDirs(DescribeLogDirsRequest), 1..=4, &[Structs(&[Text, Array(&I32)])];
    SaslAuthenticate(SaslAuthenticateRequest), 0..=2, &[Blob];
    CreatePartitions(CreatePartitionsRequest), 0..=3, &[
        Structs(&[Text, I32, Structs(&[Array(&I32)])]),
        I32, I8,
    ];
    DeleteGroups(DeleteGroupsRequest), 0..=2, &[Array(&Text)];
    IncrementalAlterConfigs(IncrementalAlterConfigsRequest), 0..=1, &[
        Structs(&[I8, Text, Structs(&[Text, I8, Text])]),
        I8,
    ];
    AlterPartitionReassignments(AlterPartitionReassignmentsRequest), 0..=1, &[
        I32, Since(1, &I8), Structs(&[Text, Structs(&[I32, Array(&I32)])]),
    ];
    ListPartitionReassignments(ListPartitionReassignmentsRequest), 0..=0, &[
        I32, Structs(&[Text, Array(&I32)]),
    ];
    OffsetDelete(OffsetDeleteRequest), 0..=0, &[Text, Structs(&[Text, Structs(&[I32])])];
    DescribeClientQuotas(DescribeClientQuotasRequest), 0..=1, &[Structs(&[Text, I8, Text]), I8];
    AlterClientQuotas(AlterClientQuotasRequest), 0..=1, &[
        Structs(&[Structs(&[Text, Text]), Structs(&[Text, F64, I8])]),
        I8,
    ];
    DescribeUserScramCredentials(DescribeUserScramCredentialsRequest), 0..=0, &[Structs(&[Text])];
    AlterUserScramCredentials(AlterUserScramCredentialsRequest), 0..=0, &[
        Structs(&[Text, I8]),
        Structs(&[Text, I8, I32, Blob, Blob]),
    ];
    DescribeCluster(DescribeClusterRequest), 0..=1, &[I8, Since(1, &I8)];
    DescribeProducers(DescribeProducersRequest), 0..=0, &[Structs(&[Text, Array(&I32)])];
    DescribeTransactions(DescribeTransactionsRequest), 0..=0, &[Array(&Text)];
    ListTransactions(ListTransactionsRequest), 0..=1, &[Array(&Text), Array(&I64), Since(1, &I64)];
    ConsumerGroupHeartbeat(ConsumerGroupHeartbeatRequest), 0..=1, &[
        Text, Text, I32, Text, Text, I32, Array(&Text), Since(1, &Text), Text,
        Structs(&[UUID, Array(&I32)]),
    ];
    ConsumerGroupDescribe(ConsumerGroupDescribeRequest), 0..=1, &[Array(&Text), I8];
}

pub(crate) fn decode<M: Decodable>(bytes: &mut Bytes, version: i16) -> Result<M, BadRequest> {
    M::decode(bytes, version).map_err(|why| BadRequest::Undecodable(why.to_string()))
}

/// Returns the answer to ApiVersions. It has no tagged fields, on which librdkafka 2.0 can fail.
pub fn offered() -> ApiVersionsResponse {
    let entries = APIS.iter().map(|api| {
        // librdkafka compresses only if Produce is offered from version 0 on.
        let min = if api.key == ApiKey::Produce {
            0
        } else {
            *api.versions.start()
        };
        ApiVersion::default()
            .with_api_key(api.key as i16)
            .with_min_version(min)
            .with_max_version(*api.versions.end())
    });
    ApiVersionsResponse::default().with_api_keys(entries.collect())
}

/// Returns the answer to [`Request::UnknownApiVersions`]. It names the versions to ask in.
pub fn ask_again() -> ApiVersionsResponse {
    let mut answer = offered().with_error_code(ResponseError::UnsupportedVersion.code());
    answer
        .api_keys
        .retain(|entry| entry.api_key == ApiKey::ApiVersions as i16);
    answer
}
