// Run with: npm install && kbroker run --control 127.0.0.1:0 --topic orders -- npm test
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { Kafka, logLevel } = require("kafkajs");

async function control(operation, fields = {}) {
  const response = await fetch(`${process.env.KBROKER_CONTROL_URL}/v1/${operation}`, {
    method: "POST",
    headers: { Authorization: `Bearer ${process.env.KBROKER_CONTROL_TOKEN}` },
    body: JSON.stringify(fields),
  });
  const result = await response.json();
  if (!response.ok) throw new Error(result.message);
  return result;
}

test("the consumer catches up although a fetch fails", async () => {
  await control("reset");
  const rule = await control("faults/add", { api: "Fetch", error: "NOT_LEADER_OR_FOLLOWER", count: 1 });

  const brokers = process.env.KAFKA_BOOTSTRAP_SERVERS.split(",");
  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING });
  const consumer = kafka.consumer({ groupId: "billing", maxWaitTimeInMs: 100 });
  const seen = [];
  await consumer.connect();
  try {
    await consumer.subscribe({ topic: "orders" });
    await consumer.run({ eachMessage: async ({ message }) => seen.push(String(message.value)) });
    await control("wait/reading", { group: "billing" }); // or it may begin behind the records
    await control("produce", { topic: "orders", records: ["a", "b"] });
    await control("wait/group", { group: "billing", lag: 0 });
  } finally {
    await consumer.disconnect();
  }

  assert.deepEqual(seen, ["a", "b"]);
  assert.equal((await control("faults/get", { rule: rule.id })).hits, 1);
});
