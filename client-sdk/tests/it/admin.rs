//! Administration against the metad double.

use crate::double::{Cluster, TOPIC};
use seamlog::unstable::{Anticipation, Placement, TopicConfig};
use seamlog::{Error, ErrorCode};

#[tokio::test]
async fn queries_return_what_metad_answers() {
    let cluster = Cluster::start(2, 1).await;
    let admin = cluster.client().operator();
    let topic = admin.describe_topic(TOPIC).await.unwrap();
    assert_eq!((topic.config.ranges, topic.config.replicas), (2, 3));
    assert_eq!(
        (topic.config.placement, topic.config.anticipation),
        (Placement::Sticky, Anticipation::AtOpen)
    );
    assert_eq!(topic.ranges[0].segments[0].replicas, [3, 1, 2]);
    let topics = admin.list_topics().await.unwrap();
    assert!(topics.iter().map(|topic| &topic.name).eq(["a", "b"]));
    assert_eq!(admin.status().await.unwrap().term, 3);
    assert_eq!(
        admin.roll_history(TOPIC, 1).await.unwrap()[0].gate.gate_us,
        77
    );
}

#[tokio::test]
async fn a_created_topic_keeps_its_settings_and_errors_have_a_code() {
    let cluster = Cluster::start(1, 1).await;
    let admin = cluster.client().operator();
    let mut config = TopicConfig {
        ranges: 4,
        anticipation: Anticipation::Off,
        ..TopicConfig::default()
    };
    let created = admin.create_topic("new", config.clone()).await.unwrap();
    assert_eq!(created.config, config);
    let exists = admin.create_topic(TOPIC, config.clone()).await.unwrap_err();
    assert_eq!(exists.code(), Some(ErrorCode::AlreadyExists), "{exists}");
    let unknown = admin.describe_topic("nothing").await.unwrap_err();
    assert_eq!(unknown.code(), Some(ErrorCode::UnknownTopic), "{unknown}");
    assert!(unknown.to_string().contains("nothing"), "{unknown}");
    config.ranges = 0;
    let bad = admin.create_topic("new", config).await.unwrap_err();
    assert!(matches!(bad, Error::Topic(_)), "{bad}");
}

#[tokio::test]
async fn a_call_ends_when_nobody_answers() {
    let cluster = Cluster::start(1, 1).await;
    cluster.kill_metad();
    let client = cluster.client_with_timeout(400);
    let error = client.operator().status().await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::DeadlineExceeded), "{error}");
    assert!(error.to_string().contains("metad"), "{error}");
}
