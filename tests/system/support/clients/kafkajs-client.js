// Gives kafkajs the verbs that verbs.py describes.
const { CompressionCodecs, CompressionTypes, Kafka, logLevel } = require('kafkajs')
const readline = require('node:readline')

CompressionCodecs[CompressionTypes.Snappy] = require('kafkajs-snappy')

const [verb, bootstrap, topic, rest, at] = process.argv.slice(2)
// kafkajs would log to standard output, between the records.
const kafka = new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.NOTHING })
const text = (data) => (data === null || data === undefined ? null : data.toString())

async function write() {
  const messages = []
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const { k, v, h } = JSON.parse(line)
    messages.push({ key: k, value: v, headers: Object.fromEntries(h) })
  }
  const codec = CompressionTypes[{ none: 'None', gzip: 'GZIP', snappy: 'Snappy' }[rest]]
  const producer = kafka.producer({ idempotent: true, maxInFlightRequests: 1 })
  await producer.connect()
  for (let at = 0; at < messages.length; at += 500) {
    await producer.send({ topic, compression: codec, messages: messages.slice(at, at + 500) })
  }
  await producer.disconnect()
}

function show({ partition, message }) {
  const h = Object.entries(message.headers).map(([name, content]) => [name, text(content) ?? ''])
  const [k, v] = [message.key, message.value].map(text)
  const record = { p: partition, o: Number(message.offset), k, v, h }
  process.stdout.write(JSON.stringify(record) + '\n')
}

async function startOffset() {
  if (!at.startsWith('@')) return at
  const admin = kafka.admin()
  await admin.connect()
  return (await admin.fetchTopicOffsetsByTimestamp(topic, Number(at.slice(1))))[0].offset
}

// kafkajs reads only in groups. It stops after `over.count` records, or at `over.promise`.
async function consume(groupId, over) {
  const offset = at && await startOffset()
  const consumer = kafka.consumer({ groupId })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  let seen = 0
  let enough
  const done = new Promise((resolve) => { enough = resolve })
  const running = consumer.run({
    eachMessage: async (read) => {
      show(read)
      seen += 1
      if (over.count === seen) enough()
    },
  })
  if (offset) consumer.seek({ topic, partition: 0, offset })
  await running
  await Promise.race([done, over.promise])
  await consumer.disconnect()
}

const closed = () => new Promise((resolve) => process.stdin.resume().on('end', resolve))
const read = () => consume(`smoke-read-${process.pid}-${Date.now()}`, {
  count: Number(rest),
  promise: new Promise((resolve) => setTimeout(resolve, 60000)),
})
const verbs = { write, read, seek: read, member: () => consume(rest, { promise: closed() }) }
verbs[verb]().then(() => process.stdout.write('', () => process.exit(0)), (error) => {
  console.error(error.message)
  process.exit(1)
})
