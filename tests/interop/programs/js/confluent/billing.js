// Writes each order's invoice and offset in one transaction. It follows examples/kafkajs/eos.js in
// the repository of @confluentinc/kafka-javascript: it sends the order's own offset, and aborts and
// goes on after an error. The example's `transaction` is out of scope where it aborts; ours is not.
// With --fixed, it sends the next offset, and exits after an error. Its producer also closes idle
// connections, which makes librdkafka look again for a group coordinator that has left.
const { Kafka } = require('@confluentinc/kafka-javascript').KafkaJS

const isFixed = process.argv.includes('--fixed')
const kafka = new Kafka({ kafkaJS: { brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(',') } })
const consumer = kafka.consumer({ kafkaJS: { groupId: 'billing', autoCommit: false, fromBeginning: true } })
const producer = kafka.producer({
  kafkaJS: { transactionalId: `billing-${process.env.KBROKER_DRILL_INSTANCE}` },
  ...(isFixed && { 'connections.max.idle.ms': 5000 })
})

function fail(error) {
  console.error(error)
  process.exit(1)
}

async function bill({ topic, partition, message }) {
  const offset = isFixed ? String(BigInt(message.offset) + 1n) : message.offset
  let transaction
  try {
    transaction = await producer.transaction()
    await transaction.send({ topic: 'invoices', messages: [{ key: message.key, value: `invoice for ${message.value}` }] })
    await transaction.sendOffsets({ consumer, topics: [{ topic, partitions: [{ partition, offset }] }] })
    await transaction.commit()
  } catch (error) {
    if (isFixed) fail(error)
    console.error(error)
    await transaction.abort()
  }
}

async function start() {
  await consumer.connect()
  await producer.connect()
  await consumer.subscribe({ topics: ['orders'] })
  await consumer.run({ eachMessage: bill })
}

async function stop() {
  await consumer.disconnect()
  await producer.disconnect()
}

process.once('SIGTERM', () => stop().catch(fail))
start().catch(fail)
