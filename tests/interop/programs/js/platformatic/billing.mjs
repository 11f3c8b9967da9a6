// Writes each order's invoice, and then commits the order. It follows "Manual Commit" in
// migration/README.md of @platformatic/kafka, with the modes that docs/consumer.md gives for a
// group that resumes. Any error ends the process. With --fixed, each send() names its acks, since
// the library ignores those of the constructor.
import { Consumer, Producer, ProduceAcks, stringDeserializers, stringSerializers } from '@platformatic/kafka'

const client = { clientId: 'billing', bootstrapBrokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(',') }
const producer = new Producer({ ...client, acks: ProduceAcks.ALL, serializers: stringSerializers })
const options = process.argv.includes('--fixed') ? { acks: ProduceAcks.ALL } : {}
const consumer = new Consumer({ ...client, groupId: 'billing', deserializers: stringDeserializers })
const orders = await consumer.consume({ topics: ['orders'], autocommit: false, mode: 'committed', fallbackMode: 'earliest' })
process.once('SIGTERM', () => orders.close())

for await (const order of orders) {
  await producer.send({ ...options, messages: [{ topic: 'invoices', key: order.key, value: `invoice for ${order.value}` }] })
  await order.commit()
}
await consumer.close()
await producer.close()
