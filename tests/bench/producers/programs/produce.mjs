// The producers in JavaScript. ../__init__.py describes their input.
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'

const CALL_BYTES = 500_000 // KafkaJS and Platformatic make one batch of each call
const name = process.argv[2]
const library = await import(name)

const connect = {
  async kafkajs(bootstrap, codec) {
    const { Kafka, CompressionTypes, logLevel } = library.default
    const producer = new Kafka({ brokers: [bootstrap], logLevel: logLevel.NOTHING }).producer()
    const compression = { none: CompressionTypes.None, gzip: CompressionTypes.GZIP }[codec]
    await producer.connect()
    return [(topic, messages) => producer.send({ topic, messages, compression }), () => producer.disconnect()]
  },
  async '@confluentinc/kafka-javascript'(bootstrap, compression) {
    const { Kafka, logLevel } = library.default.KafkaJS
    const kafka = new Kafka({ kafkaJS: { brokers: [bootstrap], logLevel: logLevel.NOTHING } })
    const producer = kafka.producer({ kafkaJS: { compression }, 'linger.ms': 50 })
    await producer.connect()
    return [(topic, messages) => producer.send({ topic, messages }), () => producer.disconnect()]
  },
  async '@platformatic/kafka'(bootstrap, compression) {
    const producer = new library.Producer({ clientId: 'bench', bootstrapBrokers: [bootstrap] })
    const send = (topic, messages) =>
      producer.send({ acks: -1, compression, messages: messages.map((each) => ({ topic, ...each })) })
    return [send, () => producer.close()]
  }
}[name]

for await (const line of createInterface({ input: process.stdin })) {
  const [bootstrap, topic, codec, path] = line.split('\t')
  const messages = readFileSync(path, 'utf8').split('\n').map((text) => ({ value: Buffer.from(text) }))
  const count = Math.ceil(CALL_BYTES / messages[0].value.length)
  const [send, close] = await connect(bootstrap, codec)
  while (messages.length) await send(topic, messages.splice(0, count))
  await close()
  console.log('done')
}
