//! A Kafka client's connections, and its questions for leaders and coordinators.
//!
//! A call returns `None` if its connection breaks or its answer is late. The client has then closed
//! that connection, and the request may still take effect.

use super::fetch::FetchSession;
use super::{addr, settings};
use crate::host;
use crate::world::process::Proc;
use crate::world::servers::draw;
use crate::world::trace::trace;
use crate::world::{MS, TOPIC, plan, world};
use bytes::Bytes;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    FindCoordinatorRequest, MetadataRequest, MetadataResponse, RequestHeader, ResponseHeader,
    TopicName,
};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request};
use seamlog_transport::net::port::{ByteStream, connect};
use std::collections::{BTreeMap, btree_map::Entry};
use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

pub fn topic_name() -> TopicName {
    TopicName(TOPIC.into())
}

/// Waits before a client repeats what has failed.
pub async fn back_off() {
    host::sleep_us(30 * MS).await;
}

pub struct KafkaClient {
    pub who: Proc,
    /// The topic whose leaders the client looks up.
    pub topic: TopicName,
    connections: BTreeMap<Proc, Connection>,
    /// The router of each partition. Empty if the client must ask again.
    leaders: Vec<Option<Proc>>,
    /// A fetch session outlives its connection here, as in Kafka's clients, but not in the router.
    pub sessions: BTreeMap<Proc, FetchSession>,
}

struct Connection {
    stream: ByteStream,
    /// The correlation ids of the last request and of the last answer.
    sent: i32,
    answered: i32,
}

/// A connection that its client has given up, with the requests that are stuck on it.
pub struct Stalled {
    connection: Connection,
    stuck: Vec<u8>,
}

impl Stalled {
    pub fn push<R: Request>(&mut self, version: i16, request: &R) {
        self.connection.sent += 1;
        let frame = encode(self.connection.sent, version, request);
        self.stuck.extend_from_slice(&frame);
    }

    /// Lets the stuck requests go on to the router, unless the connection has broken.
    pub async fn release(&mut self) {
        let stuck = std::mem::take(&mut self.stuck);
        let _ = in_time(self.connection.stream.write_all(&stuck)).await;
    }
}

impl KafkaClient {
    pub fn new(who: Proc) -> Self {
        KafkaClient::for_topic(who, TOPIC)
    }

    pub fn for_topic(who: Proc, topic: &'static str) -> Self {
        KafkaClient {
            who,
            topic: TopicName(topic.into()),
            connections: BTreeMap::new(),
            leaders: Vec::new(),
            sessions: BTreeMap::new(),
        }
    }

    pub async fn call<R>(&mut self, router: Proc, version: i16, request: &R) -> Option<R::Response>
    where
        R: Request<Response: Debug> + Debug,
    {
        self.send(router, version, request).await?;
        self.receive::<R>(router, version).await
    }

    /// Sends a request, and does not wait for its answer.
    pub async fn send<R>(&mut self, router: Proc, version: i16, request: &R) -> Option<()>
    where
        R: Request + Debug,
    {
        let who = self.who;
        world(|world| trace!(world, "{who:?} asks {router:?}: {request:?}"));
        let sent = in_time(async {
            let connection = match self.connections.entry(router) {
                Entry::Occupied(open) => open.into_mut(),
                Entry::Vacant(place) => place.insert(Connection {
                    stream: connect(addr(router)).await?,
                    sent: 0,
                    answered: 0,
                }),
            };
            connection.sent += 1;
            let frame = encode(connection.sent, version, request);
            // TCP may split a request anywhere, and a break may lose the second part.
            let (first, second) = frame.split_at(draw(who, |rng| rng.index(frame.len())));
            connection.stream.write_all(first).await?;
            connection.stream.write_all(second).await
        });
        let sent = sent.await;
        self.close_if_failed(router, sent)
    }

    /// Gives the connection to `router` up, if there is one. The next request opens another.
    pub fn stall(&mut self, router: Proc) -> Option<Stalled> {
        let connection = self.connections.remove(&router)?;
        let stuck = Vec::new();
        Some(Stalled { connection, stuck })
    }

    /// Reads the answer to the oldest unanswered request.
    pub async fn receive<R>(&mut self, router: Proc, version: i16) -> Option<R::Response>
    where
        R: Request<Response: Debug>,
    {
        let connection = self.connections.get_mut(&router)?;
        connection.answered += 1;
        let stream = &mut connection.stream;
        let expected = connection.answered;
        let frame = in_time(async {
            let mut frame = vec![0; stream.read_u32().await? as usize];
            stream.read_exact(&mut frame).await?;
            Ok(Bytes::from(frame))
        });
        let frame = frame.await;
        let mut frame = self.close_if_failed(router, frame)?;
        let header = ResponseHeader::decode(&mut frame, R::Response::header_version(version));
        let id = header.expect("protocol: a bad header").correlation_id;
        assert_eq!(id, expected, "protocol: {router:?} answers out of order");
        let answer = R::Response::decode(&mut frame, version).expect("protocol: a bad answer");
        world(|world| trace!(world, "{:?} hears {router:?}: {answer:?}", self.who));
        Some(answer)
    }

    fn close_if_failed<T>(&mut self, router: Proc, result: io::Result<T>) -> Option<T> {
        if let Err(error) = &result {
            world(|world| trace!(world, "{:?} loses {router:?}: {error}", self.who));
            self.connections.remove(&router);
            self.forget_leaders();
        }
        result.ok()
    }

    pub fn any_router(&self) -> Proc {
        let routers = plan().sizes.routers;
        Proc::Router(draw(self.who, |rng| rng.below(routers.into())) as u8)
    }

    pub fn forget_leaders(&mut self) {
        self.leaders.clear();
    }

    /// Returns the leader of a partition. Also `None` if the router that it asks knows none.
    pub async fn leader(&mut self, partition: u32) -> Option<Proc> {
        if self.leaders.len() <= partition as usize {
            self.leaders = leaders_in(&self.metadata(self.any_router()).await?);
        }
        let leader = *self.leaders.get(partition as usize)?;
        if leader.is_none() {
            self.forget_leaders();
        }
        leader
    }

    /// Asks `router` about the topic.
    pub async fn metadata(&mut self, router: Proc) -> Option<MetadataResponse> {
        let topic = MetadataRequestTopic::default().with_name(Some(self.topic.clone()));
        let request = MetadataRequest::default()
            .with_topics(Some(vec![topic]))
            .with_allow_auto_topic_creation(false);
        self.call(router, 9, &request).await
    }

    /// Returns whether `router` closes this client's idle connection within `limit_us`.
    pub async fn is_closed_within(&mut self, router: Proc, limit_us: u64) -> bool {
        let connection = self.connections.get_mut(&router).expect("it is open");
        let limit = Duration::from_micros(limit_us);
        let read = tokio::time::timeout(limit, connection.stream.read_u8()).await;
        read.is_ok_and(|read| self.close_if_failed(router, read).is_none())
    }

    pub async fn find_coordinator(&mut self, group: &str) -> Option<Proc> {
        self.coordinator_named_by(self.any_router(), group).await
    }

    pub async fn coordinator_named_by(&mut self, router: Proc, group: &str) -> Option<Proc> {
        self.coordinator_of(router, 0, group).await
    }

    /// `key_type` is 0 for a group, and 1 for a transactional id.
    pub async fn coordinator_of(&mut self, router: Proc, key_type: i8, key: &str) -> Option<Proc> {
        let request = FindCoordinatorRequest::default()
            .with_key_type(key_type)
            .with_key(key.to_owned().into());
        let answer = self.call(router, 3, &request).await?;
        (answer.error_code == 0).then(|| router_at(&answer.host, answer.port))
    }
}

/// Returns the leader of each partition, or `None` for a dead one.
pub fn leaders_in(answer: &MetadataResponse) -> Vec<Option<Proc>> {
    let leaders = answer.topics[0].partitions.iter().map(|partition| {
        let leader = (partition.error_code == 0).then_some(partition.leader_id)?;
        let broker = answer.brokers.iter().find(|it| it.node_id == leader);
        let broker = broker.expect("protocol: a leader is not among the brokers");
        Some(router_at(&broker.host, broker.port))
    });
    leaders.collect()
}

fn router_at(host: &str, port: i32) -> Proc {
    let named = format!("{host}:{port}").parse::<SocketAddr>().ok();
    let mut routers = (0..plan().sizes.routers).map(Proc::Router);
    let router = routers.find(|router| Some(addr(*router)) == named);
    router.expect("protocol: a broker has the address of no router")
}

fn encode<R: Request>(correlation_id: i32, version: i16, request: &R) -> Vec<u8> {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_correlation_id(correlation_id);
    let mut body = Vec::new();
    header
        .encode(&mut body, R::header_version(version))
        .and_then(|()| request.encode(&mut body, version))
        .expect("the version has all fields of the request");
    [&(body.len() as u32).to_be_bytes()[..], &body].concat()
}

async fn in_time<T>(step: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let limit = Duration::from_micros(settings().request_timeout_us);
    tokio::time::timeout(limit, step).await?
}
