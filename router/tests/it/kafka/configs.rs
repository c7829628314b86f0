//! Tests the settings that Kafka's tools look for in `DescribeConfigs`.

use crate::batches::configure;
use crate::world::World;
use kafka_protocol::messages::DescribeConfigsRequest;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::protocol::StrBytes;
use seamlog_wire::topic::Cleanup;

const TOPIC: i8 = 2;
const BROKER: i8 = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_broker_tells_its_listener_and_a_topic_its_limits() {
    let world = World::start(|_| {}).await;
    let mut client = world.kafka().await;
    configure(&world, 1_000, Cleanup::Delete).await;
    let listener = format!("PLAINTEXT://{}", world.server.kafka_addr().unwrap());
    for (kind, name, key, value) in [
        (BROKER, "1", "advertised.listeners", listener.as_str()),
        (BROKER, "1", "inter.broker.protocol.version", "3.9-IV0"),
        (TOPIC, "t", "retention.bytes", "-1"),
        (TOPIC, "t", "max.message.bytes", "1000"),
    ] {
        let resource = DescribeConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(StrBytes::from_static_str(name))
            .with_configuration_keys(Some(vec![StrBytes::from_static_str(key)]));
        let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
        let answer = client.call(4, &request).await;
        let found = answer.results[0]
            .configs
            .iter()
            .map(|it| it.value.as_deref());
        assert_eq!(Vec::from_iter(found), [Some(value)], "{key}");
    }
}
