// KafkaJS: prints the offsets of a topic's first records. Arguments: BOOTSTRAP TOPIC COUNT FETCH_BYTES.
const { Kafka, logLevel } = require("kafkajs");

const [bootstrap, topic, count, size] = process.argv.slice(2);
const kafka = new Kafka({ brokers: [bootstrap], logLevel: logLevel.NOTHING });

async function main() {
  const consumer = kafka.consumer({ groupId: `kafkajs-${size}`, maxBytesPerPartition: Number(size) });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  let left = Number(count);
  await consumer.run({
    eachMessage: async ({ message }) => {
      console.log(message.offset);
      if (--left === 0) process.exit(0);
    },
  });
}

main();
