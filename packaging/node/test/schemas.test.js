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
