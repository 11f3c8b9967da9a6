// Adds each order to a set in Redis and writes its invoice, at least once. KafkaJS commits after the
// handler has returned.
const Redis = require('ioredis')
const { Kafka, Partitioners } = require('kafkajs')

const kafka = new Kafka({ clientId: 'billing', brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(',') })
// If the consumer created a deleted topic, it would read only the one partition that this has at first.
const consumer = kafka.consumer({ groupId: 'billing', allowAutoTopicCreation: false })
// After a request has timed out, KafkaJS tries the same node again until its metadata is this old.
const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner, metadataMaxAge: 10_000 })
const redis = new Redis(process.env.REDIS_URL)

function fail(error) {
  console.error(error)
  process.exit(1)
}

async function bill({ message }) {
  if (!message.value?.toString().startsWith('{"id"')) return
  await redis.sadd('orders', message.value)
  const invoice = { key: message.key, value: `invoice for ${message.value}` }
  await producer.send({ topic: 'invoices', messages: [invoice] })
}

async function start() {
  await producer.connect()
  await consumer.connect()
  await consumer.subscribe({ topics: ['orders'], fromBeginning: true })
  await consumer.run({ eachMessage: bill })
}

async function stop() {
  await consumer.disconnect()
  await producer.disconnect()
  process.exit(0)
}

// KafkaJS restarts the consumer only after errors that it takes to be retriable.
consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || fail(payload.error))
process.once('SIGTERM', () => stop().catch(fail))
start().catch(fail)
