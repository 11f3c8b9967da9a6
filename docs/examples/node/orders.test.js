// Run with: npm install && npm test
// The program kbroker must be on the PATH, or in KBROKER_PROGRAM.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Kafka, logLevel } from "kafkajs";
import { startBroker } from "kbroker";

function client(kafka, user) {
  return new Kafka({ ...kafka.clientSettings("kafkajs", user), logLevel: logLevel.NOTHING });
}

async function order(kafka, user) {
  const producer = client(kafka, user).producer();
  await producer.connect();
  try {
    await producer.send({ topic: "orders", messages: [{ value: "tea" }] });
  } finally {
    await producer.disconnect();
  }
}

test("billing catches up although a fetch fails", async (t) => {
  const kafka = await startBroker(t, { topics: ["orders"] });
  const rule = await kafka.faults.add({ api: "Fetch", error: "NOT_LEADER_OR_FOLLOWER", count: 1 });
  const consumer = client(kafka).consumer({ groupId: "billing", maxWaitTimeInMs: 100 });
  t.after(() => consumer.disconnect());
  const seen = [];
  await consumer.connect();
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  await consumer.run({ eachMessage: async ({ message }) => seen.push(String(message.value)) });

  await kafka.produce("orders", ["a", "b"]);
  await kafka.wait.group("billing", { lag: 0 });

  assert.deepEqual(seen, ["a", "b"]);
  assert.equal(await rule.hits(), 1);
});

test("orders expire after a week", async (t) => {
  const kafka = await startBroker(t, { topics: ["orders"] });
  await order(kafka);
  assert.equal((await kafka.records("orders")).length, 1);

  await kafka.clock.advance("8d");

  assert.deepEqual(await kafka.records("orders"), []);
});

test("a user may order only with an ACL", async (t) => {
  const kafka = await startBroker(t, { topics: ["orders"], secure: true });
  await kafka.acls.add("alice", ["write"], { topic: "orders" });

  await order(kafka, "alice");
  await assert.rejects(order(kafka, "bob"), /Not authorized/);
});
