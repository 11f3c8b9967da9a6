// Writes each order's invoice and offset in one transaction. It follows "Consumer Integration" in
// docs/transactions.md of @platformatic/kafka, with the modes that docs/consumer.md gives for a
// group that resumes. After an error, it aborts and exits. With --fixed, the producer starts with
// the id and the epoch -1, which mean that it has none. The library's defaults are 0.
import { Consumer, FetchIsolationLevels, Producer, stringDeserializers, stringSerializers } from '@platformatic/kafka'

const client = { clientId: 'billing', bootstrapBrokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(',') }
const transactionalId = `billing-${process.env.KBROKER_DRILL_INSTANCE}`
const identity = process.argv.includes('--fixed') ? { producerId: -1n, producerEpoch: -1 } : {}
const producer = new Producer({ ...client, ...identity, idempotent: true, transactionalId, serializers: stringSerializers })
const consumer = new Consumer({ ...client, groupId: 'billing', deserializers: stringDeserializers })
const orders = await consumer.consume({
  topics: ['orders'],
  autocommit: false,
  isolationLevel: FetchIsolationLevels.READ_COMMITTED,
  mode: 'committed',
  fallbackMode: 'earliest'
})
process.once('SIGTERM', () => orders.close())

for await (const order of orders) {
  const transaction = await producer.beginTransaction()
  try {
    await transaction.addConsumer(consumer)
    await transaction.send({ messages: [{ topic: 'invoices', key: order.key, value: `invoice for ${order.value}` }] })
    await transaction.addOffset(order)
    await transaction.commit()
  } catch (error) {
    await transaction.abort()
    throw error
  }
}
await consumer.close()
await producer.close()
