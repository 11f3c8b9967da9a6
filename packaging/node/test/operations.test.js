// Runs against the real program: that of KBROKER_PROGRAM, or of the PATH.
"use strict";

const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const net = require("node:net");
const path = require("node:path");
const { test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const tls = require("node:tls");
const {
  BrokerFailed,
  CheckFailed,
  ControlError,
  InvalidArgument,
  WaitTimeout,
  reportOnFailure,
  startBroker,
  withBroker,
} = require("kbroker");
const { temporaryFolder } = require("./fakes.js");

// Produce v3 of the record "a" to orders-0, without idempotence.
const PRODUCE =
  "000000700000000300000001000174ffffffff000075300000000100066f7264657273000000010000000000" +
  "0000450000000000000000000000390000000002965a94b10000000000000000018bcfe568000000018bcfe5" +
  "6800ffffffffffffffffffffffffffff000000010e00000001026100";

/** Send ApiVersions v0, and return the error code of the response. */
async function apiVersions(address) {
  const [host, port] = address.split(":");
  const socket = net.connect(Number(port), host);
  socket.write(Buffer.from([0, 0, 0, 11, 0, 18, 0, 0, 0, 0, 0, 1, 0, 1, 0x74]));
  const [response] = await once(socket, "data").finally(() => socket.destroy());
  return response.readInt16BE(8);
}

test("records keep their bytes, nulls and zeros", async (t) => {
  const kafka = await startBroker(t, { topics: ["orders:2"] });
  const binary = Buffer.from([0xff, 0, 0xfe]);
  const large = "é\u2028".repeat(100_000);
  const full = { key: binary, value: null, headers: { trace_id: binary, none: null }, partition: 0, timestamp: 5 };
  const listed = { value: "", headers: [{ name: "a", value: "b" }] };
  const view = new Uint8Array([1, 2, 3]).subarray(1);
  assert.equal(await kafka.produce("orders", [large, view, null, listed, full], { partition: 1 }), undefined);

  const headers = [
    { name: "trace_id", value: binary },
    { name: "none", value: null },
  ];
  assert.deepEqual(await kafka.records("orders", { partition: 0 }), [
    { ...full, headers, topic: "orders", offset: 0, timestampType: "CreateTime" },
  ]);
  const others = await kafka.records("orders", { partition: 1, uncommitted: undefined });
  const values = others.map((each) => each.value);
  assert.deepEqual(values, [Buffer.from(large), Buffer.from([2, 3]), null, Buffer.alloc(0)]);
  assert.deepEqual(others[3].headers, [{ name: "a", value: Buffer.from("b") }]);
});

test("produce leaves gaps and writes transactions", async (t) => {
  const kafka = await startBroker(t, { topics: ["orders:1"] });
  const aborted = { transaction: "abort", records: [Buffer.from([0xff])] };
  await kafka.produce("orders", ["a", { gap: 3 }, aborted, { transaction: "commit", records: [{ value: "b" }] }]);
  const offsets = async (options) => (await kafka.records("orders", options)).map((each) => each.offset);
  assert.deepEqual(await offsets(), [0, 6]);
  assert.deepEqual(await offsets({ uncommitted: true }), [0, 4, 6]);
  await assert.rejects(kafka.produce("orders", [{ gap: 1, key: "k" }]), /Unknown field 'key'.*gap, partition/);
});

test("with check, a record that is stored twice fails the close, also after a report", async () => {
  const kafka = await startBroker({ topics: ["orders:1"], check: true });
  await kafka.faults.add({ api: "Produce", disconnect: "after", count: 1 });
  const [host, port] = kafka.bootstrap.split(":");
  for (const end of ["close", "data"]) {
    const socket = net.connect(Number(port), host);
    socket.write(PRODUCE, "hex");
    await once(socket, end).finally(() => socket.destroy());
  }
  assert.match(await kafka.report(), /stored-twice/);
  await assert.rejects(kafka.close(), CheckFailed);
});

test("a rule counts its hits, and ends when it is removed or disposed", async (t) => {
  const kafka = await startBroker(t);
  const rule = await kafka.faults.add({ api: "ApiVersions", clientId: "t", error: "INVALID_REQUEST", delay: 20 });
  assert.equal(await rule.hits(), 0);
  const waiting = kafka.wait.hits(rule); // stays in progress during the next requests
  assert.equal((await kafka.faults.get(rule.id)).delay, 20);
  assert.equal(await apiVersions(kafka.bootstrap), 42);
  await waiting;
  assert.equal(await rule.hits(), 1);
  const [request] = await kafka.requests({ failed: true });
  assert.deepEqual([request.clientId, request.faults], ["t", [rule.id]]);
  await rule.remove();
  assert.equal(await apiVersions(kafka.bootstrap), 0);
  await (await kafka.faults.fillDisk())[Symbol.asyncDispose]();
  assert.deepEqual(await kafka.faults.list(), []);
});

test("a held request goes on when its rule is released, and the rule stays", async (t) => {
  const kafka = await startBroker(t);
  const rule = await kafka.faults.add({ api: "ApiVersions", hold: true });
  const held = apiVersions(kafka.bootstrap);
  await kafka.wait.hits(rule);
  await rule.release();
  assert.equal(await held, 0);
  assert.equal((await kafka.faults.get(rule)).active, true);
});

test("durations are milliseconds, or have a unit", async (t) => {
  const kafka = await startBroker(t);
  const totals = [];
  for (const duration of [500, "250ms", "1.5s", "1m", "1h", "1d", "1h30m5ms"]) {
    totals.push(await kafka.clock.advance(duration));
  }
  assert.deepEqual(totals, [500, 750, 2250, 62_250, 3_662_250, 90_062_250, 95_462_255]);
});

test("each failure has its class, and arguments that JSON would distort are refused", async (t) => {
  const kafka = await startBroker(t, { topics: ["orders"] });
  const cases = [
    [() => kafka.wait.topic("none", { timeout: 10 }), WaitTimeout, /none/],
    [() => kafka.records("none"), ControlError, /none/],
    [() => kafka.faults.add({ api: "Prodce", delay: 1 }), InvalidArgument, /Did you mean Produce/],
    [() => kafka.faults.add({ client_id: "a" }), InvalidArgument, /'client_id'.*clientId/],
    [() => kafka.faults.add({ delay: 1, count: Number.NaN }), InvalidArgument, /count must be finite/],
    [() => kafka.faults.add({ delay: 1, count: () => 1 }), InvalidArgument, /count must be data/],
    [() => kafka.kill(1), InvalidArgument, /must be an object with some of node/],
    [() => kafka.clock.advance("8 days"), InvalidArgument, /milliseconds/],
    [() => kafka.wait.group(), InvalidArgument, /wait.group takes the arguments \(group, options\?\)/],
    [() => kafka.compact("orders", {}), InvalidArgument, /compact takes the arguments \(topic\)/],
    [() => kafka.produce("orders", "ab"), InvalidArgument, /must be an array/],
    [() => kafka.produce("orders", [{ value: 1 }]), InvalidArgument, /must be a string, a Buffer/],
    [() => kafka.produce("orders", ["a".repeat(17 << 20)]), InvalidArgument, /16 MiB/],
    [() => kafka.configs.set(new Map(), { topic: "orders" }), InvalidArgument, /plain object/],
    [async () => kafka.credentials(), InvalidArgument, /secure: true/],
    [async () => kafka.clientSettings("sarama"), InvalidArgument, /kafkajs/],
    [() => startBroker({ topic: ["a"] }), InvalidArgument, /topics/],
    [() => startBroker({}, t), InvalidArgument, /test\?, options\?/],
    [() => startBroker({ program: 1 }), InvalidArgument, /program must be a string/],
    [() => startBroker({ settings: { "num.partitions": "x" } }), BrokerFailed, /num.partitions/],
    [() => withBroker({}), InvalidArgument, /function/],
  ];
  for (const [attempt, kind, message] of cases) await assert.rejects(attempt, { name: kind.name, message });
  await assert.rejects(cases[0][0], ControlError);
  assert.equal((await kafka.status()).nodes[0].state, "running");
  assert.deepEqual(kafka.clientSettings("kafkajs"), { brokers: [kafka.bootstrap] });
  assert.equal(kafka.registryUrl, undefined);
});

test("brokers at the same time have their own options and data", async (t) => {
  await withBroker(() => {}); // starts the host in the present directory
  const before = process.cwd();
  process.chdir(temporaryFolder(t));
  fs.writeFileSync(path.resolve("seed.jsonl"), '{"topic": "prices", "value": "2.50"}\n');
  const options = { seed: "seed.jsonl", registry: true, release: "3.9", settings: { "log.retention.ms": 77_000 } };
  const starting = Promise.all([startBroker(t, options), startBroker(t)]);
  process.chdir(before);
  const [seeded, empty] = await starting;
  assert.equal(String((await seeded.records("prices"))[0].value), "2.50");
  assert.equal((await seeded.configs.get({ topic: "prices" }))["retention.ms"], "77000");
  assert.deepEqual(await (await fetch(`${seeded.registryUrl}/subjects`)).json(), []);
  await assert.rejects(empty.records("prices"), ControlError);
  const warned = once(process, "warning");
  await seeded.createTopics(["prices:2"]);
  assert.match((await warned)[0].message, /prices/);
});

test("a secure broker gives a certificate, and the login of each user", async (t) => {
  const kafka = await startBroker(t, { secure: true });
  const { ssl, sasl, brokers } = kafka.clientSettings("kafkajs", "alice");
  const properties = kafka.clientSettings("librdkafka", "alice");
  assert.deepEqual(sasl, { mechanism: "scram-sha-256", username: "alice", password: properties["sasl.password"] });
  assert.equal(kafka.credentials().password, kafka.clientSettings("librdkafka")["sasl.password"]);
  assert.equal(kafka.credentials().username, "admin");
  assert.throws(() => kafka.credentials("toString"), InvalidArgument);
  const [host, port] = brokers[0].split(":");
  const socket = tls.connect({ host, port: Number(port), ...ssl });
  await once(socket, "secureConnect");
  socket.destroy();
});

test("the handle of a node acts on that node alone", async (t) => {
  const kafka = await startBroker(t, { nodes: 3, nodeIds: [0, 1, 2], host: "localhost" });
  assert.equal(kafka.nodes[0].id, 0);
  assert.match(kafka.nodes[0].bootstrap, /^localhost:/);
  const states = async () => (await kafka.status()).nodes.map((each) => each.state);
  assert.deepEqual(
    kafka.nodes.map((each) => each.bootstrap),
    kafka.brokers,
  );
  await kafka.nodes[1].kill();
  assert.deepEqual(await states(), ["running", "stopped", "running"]);
});

test("a broker is closed after its test, and after the hooks of that test", async (t) => {
  let kafka;
  let code;
  await t.test("inner", async (inner) => {
    kafka = await startBroker(inner);
    inner.after(async () => {
      await kafka.status();
      code = await apiVersions(kafka.bootstrap);
    });
  });
  assert.equal(code, 0);
  await assert.rejects(kafka.status(), /not running/);
});

test("the report of a shared broker begins with its test, also if that fakes Date", async (t) => {
  const kafka = await startBroker(t, { topics: ["orders"] });
  await kafka.produce("orders", ["a", "b"]);
  await sleep(5); // the start is sent in whole milliseconds
  t.mock.method(Date, "now", () => 0);
  const error = new Error("mine");
  const task = { name: "shares", result: { state: "fail", errors: [error] } };
  const hooks = [];
  reportOnFailure({ task, onTestFinished: (hook) => hooks.push(hook) }, kafka);
  await sleep(5);
  await kafka.produce("orders", ["c"]);
  await hooks[0]();
  assert.match(error.message, /orders: 1 record in this test, and 2 from before it/);
});

test("withBroker closes the broker, and adds the report to an error", async () => {
  const passed = await withBroker((kafka) => kafka);
  let failed;
  const failing = withBroker({}, async (kafka) => {
    failed = kafka;
    await kafka.faults.add({ api: "ApiVersions", error: "INVALID_REQUEST" });
    await apiVersions(kafka.bootstrap);
    throw new RangeError("costs $& more");
  });
  const report = /costs \$& more\n\nKafka at .*INVALID_REQUEST \(fault rule 1\)/s;
  await assert.rejects(failing, { name: "RangeError", message: report, stack: report });
  for (const kafka of [passed, failed]) await assert.rejects(kafka.status(), /not running/);
});
