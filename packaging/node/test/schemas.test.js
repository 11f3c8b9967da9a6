// Runs against the real program: that of KBROKER_PROGRAM, or of the PATH.
"use strict";

const assert = require("node:assert/strict");
const fs = require("node:fs");
const path = require("node:path");
const { test } = require("node:test");
const { startBroker } = require("kbroker");
const { temporaryFolder } = require("./fakes.js");

test("JSON is written and read with a schema", async (t) => {
  const seed = path.join(temporaryFolder(t), "seed.jsonl");
  fs.writeFileSync(seed, JSON.stringify({ subject: "ids", type: "AVRO", schema: { type: "map", values: "long" } }));
  const kafka = await startBroker(t, { seed, registry: true });
  await kafka.produce("orders", [JSON.stringify({ order_id: 7 })], { valueSubject: "ids" });
  const wrong = { value: '{"id":"x"}', valueSubject: "ids" };
  await assert.rejects(kafka.produce("orders", [wrong]), /the field id must be a whole number/);

  const records = await kafka.records("orders", { decode: true });
  assert.deepEqual(
    records.map((each) => each.decodedValue),
    [{ order_id: 7 }],
  );

  const large = '{"safe":9007199254740991,"\\": 9007199254740993":9007199254740993,"low":-9223372036854775808}';
  await kafka.produce("large", [{ value: large, timestamp: 2 ** 60 }], { valueSubject: "ids" });
  const [found] = await kafka.records("large", { decode: true });
  const exact = { safe: 2 ** 53 - 1, '": 9007199254740993': "9007199254740993", low: "-9223372036854775808" };
  assert.deepEqual([found.decodedValue, found.timestamp], [exact, 2 ** 60]);
});

test("objects and text get the schema of their topic", async (t) => {
  const seed = path.join(temporaryFolder(t), "seed.jsonl");
  fs.writeFileSync(seed, JSON.stringify({ subject: "t-value", type: "AVRO", schema: { type: "map", values: "long" } }));
  const kafka = await startBroker(t, { seed, registry: true });
  await kafka.produce("t", [{ value: { id: 7 } }, { value: new Map([["id", 7n]]) }, '{"id": 7}']);
  await assert.rejects(kafka.produce("t", ["bad"]), /"raw": true/);
  await kafka.produce("t", ["bad"], { raw: true });
  const records = await kafka.records("t", { decode: true });
  assert.deepEqual(
    records.map((each) => each.decodedValue ?? String(each.value)),
    [{ id: 7 }, { id: 7 }, { id: 7 }, "bad"],
  );

  await kafka.produce("plain", [{ key: [2n ** 63n], value: { at: new Date(0), tags: new Set(["a"]) } }]);
  const [{ key, value }] = await kafka.records("plain");
  assert.equal(`${key} ${value}`, '[9223372036854775808] {"at":"1970-01-01T00:00:00.000Z","tags":["a"]}');
  for (const lost of [Number.NaN, Buffer.from("b")]) {
    await assert.rejects(kafka.produce("plain", [{ value: { lost } }]), /'lost' in value must be something that JSON/);
  }
  await assert.rejects(kafka.produce("plain", [["key", "value"]]), /must be a string, a Buffer/);
});
