// Takes BOOTSTRAP TOPIC. Commits five transactions with kafkajs, and closes its
// connections before the offsets of one and before the commits of two. Fails at any error.

const net = require('net');
const [bootstrap, topic] = process.argv.slice(2);
const { Kafka } = require('kafkajs');

const sockets = [];
function socketFactory({ host, port, onConnect }) {
  sockets.push(net.connect({ host, port }, onConnect));
  return sockets.at(-1);
}

const closeAll = () => Promise.all(sockets.splice(0).filter((it) => !it.closed).map((socket) =>
  new Promise((closed) => socket.once('close', closed).end())));

async function main() {
  const kafka = new Kafka({ brokers: [bootstrap], socketFactory, connectionTimeout: 60_000 });
  const producer = kafka.producer({ transactionalId: topic, maxInFlightRequests: 1 });
  const topics = [{ topic, partitions: [{ partition: 0, offset: '1' }] }];
  await producer.connect();
  for (const value of ['first', 'offsets', 'commit', 'commit', 'last']) {
    if (value === 'offsets') await closeAll();
    const transaction = await producer.transaction();
    await transaction.send({ topic, messages: [{ value }] });
    await transaction.sendOffsets({ consumerGroupId: topic, topics });
    if (value === 'commit') await closeAll();
    await transaction.commit();
  }
  await producer.disconnect();
}

main();
