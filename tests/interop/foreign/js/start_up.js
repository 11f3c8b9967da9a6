// KafkaJS: the calls of tests/interop/chaos/start_up.py. The argument is the bootstrap address.
const assert = require("node:assert/strict");
const { ConfigResourceTypes, Kafka, logLevel } = require("kafkajs");

const topic = "new";
const kafka = new Kafka({ brokers: process.argv[2].split(","), logLevel: logLevel.ERROR });

function fail(error) {
  console.error(error);
  process.exit(1);
}

async function main() {
  const admin = kafka.admin();
  await admin.connect();
  assert(await admin.createTopics({ topics: [{ topic, numPartitions: 1, replicationFactor: 1 }] }));
  assert((await admin.listTopics()).includes(topic));
  await admin.fetchTopicMetadata({ topics: [topic] });
  await admin.describeConfigs({ resources: [{ type: ConfigResourceTypes.TOPIC, name: topic }] });
  await admin.fetchTopicOffsets(topic);
  await admin.fetchOffsets({ groupId: topic, topics: [topic] });
  await admin.disconnect();

  const producer = kafka.producer();
  await producer.connect();
  for (const value of ["a", "b", "c"]) await producer.send({ topic, messages: [{ value }] });
  await producer.disconnect();

  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 500 });
  consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || fail(payload.error));
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({ eachMessage: async () => {} });
}

main().catch(fail);
