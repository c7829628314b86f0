//! The public types fit into an application: into its tasks, its shared state and its logs.

use crate::double::{Cluster, TOPIC};
use crate::helpers::*;
use seamlog::{Admin, GroupConsumer, GroupConsumerBuilder, GroupEvent, GroupRecord, Groups};
use seamlog::{BatchConsumer, Client, ClientConfig, ClientConfigBuilder, ConsumedRecord, Consumer};
use seamlog::{ConsumerBuilder, Producer, ProducerBuilder, ReadFrom, Record, SendHandle};
use seamlog::{InputBatch, ManualAcks, TransactionalConsumer};
use seamlog::{Transaction, TransactionalBuilder, TransactionalProducer};
use std::fmt::Debug;

const fn is_shareable<T: Debug + Send + Sync + Unpin>() {}
const fn is_cloneable<T: Clone + Debug + Send + Sync + 'static>() {}

const _: () = {
    is_cloneable::<(Client, ClientConfig, Producer, Record, ConsumedRecord)>();
    is_cloneable::<(
        ClientConfigBuilder,
        ProducerBuilder,
        ConsumerBuilder,
        TransactionalBuilder,
    )>();
    is_shareable::<(Consumer, BatchConsumer, SendHandle)>();
    is_shareable::<(TransactionalProducer, Transaction<'_>)>();
    is_cloneable::<(GroupConsumerBuilder, Groups, Admin)>();
    is_shareable::<(GroupConsumer, ManualAcks<'_>, GroupRecord, GroupEvent)>();
    is_shareable::<(TransactionalConsumer, InputBatch<'_>)>();
};

/// `tokio::spawn` also proves that each of these futures is `Send`.
#[tokio::test(flavor = "multi_thread")]
async fn a_task_passes_a_record_on_unchanged() {
    let cluster = Cluster::start(2, 1).await;
    let config = cluster.config();
    let record = Record::tombstone("k")
        .header("try", "1")
        .header("try", "2")
        .timestamp_ms(7);
    let sent = record.clone();
    let task = tokio::spawn(async move {
        let client = Client::connect(config).await.unwrap();
        let mut consumer = start_consumer(client.consumer(TOPIC)).await;
        consumer.seek(0, ReadFrom::Latest).await.unwrap();
        let producer = start_producer(client.producer(TOPIC)).await;
        producer.send_to(0, sent).await.unwrap();
        let first = consumer.next().await.unwrap().unwrap();
        let mut copier = client.transactional("copier").build().await.unwrap();
        let mut transaction = copier.begin().await.unwrap();
        transaction.send_to(TOPIC, 1, first.into()).await.unwrap();
        transaction.commit().await.unwrap();
        consumer.next().await.unwrap().unwrap()
    });
    let copy = in_time(task).await.unwrap();
    assert_eq!((copy.range, copy.header("try")), (1, Some(&"2".into())));
    assert_eq!(Record::from(copy), record);
}
