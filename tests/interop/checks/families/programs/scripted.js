// KafkaJS, driven by the commands that ../libraries.py describes.
const readline = require('node:readline')
const { setTimeout: sleep } = require('node:timers/promises')
const { AssignerProtocol, Kafka, PartitionAssigners, logLevel } = require('kafkajs')

const clients = new Map()
const connect = ({ bootstrap, client_id }) =>
  new Kafka({ brokers: bootstrap.split(','), clientId: client_id, logLevel: logLevel.NOTHING })

class Unsupported extends Error {}

class Producer {
  sent = []

  async open(options) {
    const { idempotent, transactional_id: transactionalId } = options
    this.acks = options.acks
    this.producer = connect(options).producer(
      transactionalId ? { transactionalId, idempotent: true, maxInFlightRequests: 1 } : { idempotent },
    )
    await this.producer.connect()
  }

  send({ topic, key, value, partition }) {
    const sender = this.transaction ?? this.producer
    const result = sender.send({ topic, acks: this.acks, messages: [{ key, value, partition }] })
    this.sent.push(result.then(() => [], error => [String(error)]))
  }

  async flush() {
    return (await Promise.all(this.sent.splice(0))).flat()
  }

  async begin() {
    this.transaction = await this.producer.transaction()
  }

  async send_offset({ consumer, topic, partition, offset }) {
    const topics = [{ topic, partitions: [{ partition, offset: String(offset) }] }]
    await this.transaction.sendOffsets({ consumerGroupId: clients.get(consumer).group, topics })
  }

  async commit_transaction() {
    await this.transaction.commit()
  }

  async abort_transaction() {
    await this.transaction.abort()
  }

  async close() {
    await this.flush()
    await this.producer.disconnect()
  }
}

function forgetful(context) {
  const assigner = PartitionAssigners.roundRobin(context)
  const { decode, encode } = AssignerProtocol.MemberAssignment
  const forget = ({ memberId, memberAssignment }) => {
    const decoded = decode(memberAssignment)
    Object.values(decoded.assignment).forEach(partitions => partitions.shift())
    return { memberId, memberAssignment: encode(decoded) }
  }
  return { ...assigner, assign: async group => (await assigner.assign(group)).map(forget) }
}

// The handler of a record runs until the poll after the one that returned it.
class Consumer {
  async open(options) {
    if (options.assign) throw new Unsupported()
    this.group = options.group
    this.consumer = connect(options).consumer({
      groupId: options.group,
      ...(options.untuned ? {} : { heartbeatInterval: 100, maxWaitTimeInMs: 100 }),
      sessionTimeout: options.patience_ms,
      readUncommitted: options.isolation === 'read_uncommitted',
      partitionAssigners: options.forgetful ? [forgetful] : undefined,
    })
    this.consumer.on(this.consumer.events.CRASH, ({ payload }) => {
      if (!payload.restart) this.failure = payload.error
    })
    await this.consumer.connect()
    await this.consumer.subscribe({ topic: options.topic, fromBeginning: options.start === 'earliest' })
    const eachMessage = ({ partition, message }) =>
      new Promise(finish => {
        this.offered = { record: [partition, Number(message.offset), String(message.value)], finish }
        this.wake?.()
        if (this.isClosing) finish()
      })
    this.running = this.consumer.run({ autoCommit: Boolean(options.auto_commit), eachMessage })
  }

  async poll({ wait_ms = 50 }) {
    this.taken?.finish()
    if (this.failure) throw this.failure
    if (!this.offered) await Promise.race([sleep(wait_ms), new Promise(wake => (this.wake = wake))])
    this.taken = this.offered
    this.offered = undefined
    return this.taken?.record
  }

  async commit({ topic, partition, offset }) {
    await this.consumer.commitOffsets([{ topic, partition, offset: String(offset) }])
  }

  seek({ topic, partition, offset }) {
    this.consumer.seek({ topic, partition, offset: String(offset) })
  }

  pause({ topic, partition }) {
    this.consumer.pause([{ topic, partitions: [partition] }])
  }

  resume({ topic, partition }) {
    this.consumer.resume([{ topic, partitions: [partition] }])
  }

  async close() {
    this.isClosing = true
    this.taken?.finish()
    this.offered?.finish()
    await this.running
    await this.consumer.disconnect()
  }
}

async function run(command) {
  const Client = { producer: Producer, consumer: Consumer }[command.do]
  if (Client) clients.set(command.id, new Client())
  return clients.get(command.id)[Client ? 'open' : command.do](command)
}

function failureOf(error) {
  if (error instanceof Unsupported) return { unsupported: true }
  return error.name.startsWith('KafkaJS') ? { error: String(error) } : { crash: error.stack }
}

async function main() {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const command = JSON.parse(line)
    run(command)
      .then(result => ({ result: result ?? null }), failureOf)
      .then(response => console.log(JSON.stringify({ id: command.id, ...response })))
  }
  process.exit()
}

main()
