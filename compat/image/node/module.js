// Starts an image with Testcontainers' Kafka module, and writes and reads a record.
const { KafkaContainer } = require(`testcontainers-kafka-${process.argv[3]}`);
const { Kafka, logLevel } = require("kafkajs");

async function main() {
  const container = await new KafkaContainer(process.argv[2]).start();
  const brokers = [`${container.getHost()}:${container.getMappedPort(9093)}`];
  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING });

  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic: "orders", messages: [{ value: "hello" }] });
  await producer.disconnect();

  const consumer = kafka.consumer({ groupId: "readers", maxWaitTimeInMs: 100 });
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  const value = await new Promise((resolve, reject) =>
    consumer.run({ eachMessage: async ({ message }) => resolve(message.value) }).catch(reject),
  );
  await consumer.disconnect();
  await container.stop();
  console.log(`read ${value}`);
}

main();
