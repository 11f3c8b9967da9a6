// KafkaJS: copies records in transactions with their offsets, until the first error.
const { Kafka, logLevel } = require("kafkajs");

const [bootstrap, source, target] = process.argv.slice(2);

function fail(error) {
  console.error(error);
  process.exit(1);
}

async function main() {
  const kafka = new Kafka({ brokers: bootstrap.split(','), logLevel: logLevel.ERROR });
  const producer = kafka.producer({ transactionalId: target, idempotent: true, maxInFlightRequests: 1 });
  await producer.connect();
  const consumer = kafka.consumer({ groupId: target, sessionTimeout: 6000, heartbeatInterval: 1000 });
  consumer.on(consumer.events.CRASH, ({ payload }) => fail(payload.error));
  await consumer.connect();
  await consumer.subscribe({ topics: [source], fromBeginning: true });
  await consumer.run({
    autoCommit: false,
    eachBatch: async ({ batch }) => {
      try {
        const transaction = await producer.transaction();
        const messages = batch.messages.map(({ key, value }) => ({ key, value }));
        await transaction.send({ topic: target, messages });
        const offset = (BigInt(batch.lastOffset()) + 1n).toString();
        const partitions = [{ partition: batch.partition, offset }];
        await transaction.sendOffsets({ consumerGroupId: target, topics: [{ topic: source, partitions }] });
        await transaction.commit();
      } catch (error) {
        fail(error);
      }
    },
  });
}

main().catch(fail);
