// Runs against shell scripts that play the host.
"use strict";

const assert = require("node:assert/strict");
const { spawnSync } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const { test } = require("node:test");
const { startBroker, withBroker } = require("kbroker");
const { GREET, STARTED, responses, script, temporaryFolder } = require("./fakes.js");

const LIBRARY = `const { startBroker, reportOnFailure } = require(${JSON.stringify(require.resolve("kbroker"))});`;
const DONE = '"result": {"text": ""}';
const CHECKED = STARTED.replace('"broker"', '"is_checked": true, "broker"');
const FOUND = '"error": {"kind": "CheckFailed", "message": "lost"}';
const CRASHED = '"error": {"kind": "BrokerFailed", "message": "It has crashed."}';

function node(code, cwd, env) {
  return spawnSync(process.execPath, ["--test-reporter=tap", "-e", LIBRARY + code], {
    cwd,
    env,
    encoding: "utf8",
    timeout: 60_000,
  });
}

for (const [situation, commands, message] of [
  ["is too old", ['echo \'{"protocol": 1, "version": "0.4.99"}\'', "read line"], /has version 0.4.99.*pip install/],
  ["has another protocol", ['echo \'{"protocol": 2, "version": "9.0.0"}\'', "read line"], /host of protocol 1/],
  ["has no command host", ["echo no such command >&2", "exit 2"], /pip install.*no such command/s],
  ["ends during a request", [GREET, "read line", "echo last words >&2", "exit 3"], /exit status 3.*last words/s],
  ["sends no JSON", [GREET, "read line", "echo nonsense", "read line"], /no response: nonsense/],
]) {
  test(`the start fails if the program ${situation}`, async (t) => {
    const program = script(temporaryFolder(t), ...commands);
    await assert.rejects(startBroker({ program }), { name: "HostFailed", message });
  });
}

test("the error for a missing program says what to run", async (t) => {
  const program = path.join(temporaryFolder(t), "none");
  const message = /none was not found.*pip install.*packaging\/build DIR program/;
  await assert.rejects(startBroker({ program }), { name: "HostFailed", message });
});

test("a later program fits, with its new kinds of error", async (t) => {
  const greet = 'echo \'{"protocol": 1, "version": "0.100.0.dev1"}\'';
  const program = script(temporaryFolder(t), greet, ...responses('"error": {"kind": "New", "message": "m"}'));
  await assert.rejects(startBroker({ program }), { name: "KBrokerError", kind: "New", message: "m" });
});

test("brokers share a host, and one that has ended is replaced", async (t) => {
  const program = script(temporaryFolder(t), GREET, ...responses(STARTED, STARTED), "read line");
  const first = await startBroker({ program });
  await startBroker({ program });
  await assert.rejects(first.status(), /has ended/);
  await assert.rejects(first.close(), /has ended/);
  assert.equal((await startBroker({ program })).bootstrap, "fake:1");
});

test("each method of a node sends its operation, and only the first close sends stop", async (t) => {
  const names = ["stop", "kill", "start", "pause", "resume"];
  const program = script(temporaryFolder(t), GREET, ...responses(STARTED, ...names.map(() => DONE), CRASHED));
  const kafka = await startBroker({ program });
  for (const name of names) await kafka.nodes[0][name]();
  await assert.rejects(kafka[Symbol.asyncDispose](), { name: "BrokerFailed" });
  await kafka.close();
  assert.equal(await kafka.report(), "");
  const lines = fs.readFileSync(`${program}.log`, "utf8").trim().split("\n");
  const calls = names.map((operation) => ({ broker: 7, operation, arguments: { node: 2 } }));
  assert.deepEqual(
    lines.map((line) => JSON.parse(line).params),
    [{ environment: { ...process.env }, directory: process.cwd() }, ...calls, { broker: 7 }],
  );
});

test("withBroker fails if the broker has failed, and keeps an error of its function", async (t) => {
  const bodies = [STARTED, CRASHED, STARTED, DONE, CRASHED];
  const program = script(temporaryFolder(t), GREET, ...responses(...bodies));
  await assert.rejects(withBroker({ program }, Boolean), { name: "BrokerFailed" });
  await assert.rejects(
    withBroker({ program }, () => assert.fail("mine")),
    /mine.*It has crashed/s,
  );
});

test("node:test shows the report only of failed tests, and fails a test whose broker has failed", (t) => {
  const text = (words) => `"result": {"text": "${words}"}`;
  const bodies = [STARTED, text("goodbye"), STARTED, text("own report"), FOUND, STARTED, CRASHED];
  const program = script(temporaryFolder(t), GREET, ...responses(...bodies, STARTED, text("shared report")));
  const code = `const { test } = require("node:test");
    test("passes", async (t) => { await startBroker(t); });
    test("fails", async (t) => { await startBroker(t); throw new Error("mine"); });
    test("crashes", async (t) => { await startBroker(t); });
    test("shares", async (t) => { reportOnFailure(t, await startBroker()); throw new Error("mine"); });`;
  const { stdout } = node(code, undefined, { KBROKER_PROGRAM: program });
  assert.match(
    stdout,
    /passes.*goodbye.*fails.*own report.*CheckFailed: lost.*crashes.*It has crashed.*shares.*shared report/s,
  );
  assert.match(stdout, /pass 1\n.*fail 3\n/);
});

for (const [situation, ending, verdict, status, output] of [
  ["fails the run with its findings", "", FOUND, 1, /never closed.*lost/s],
  ["lets the run pass without errors", "", '"result": {"text": "a warning"}', 0, /^a warning\n$/],
  ["fails the run if the process exits first", ".then(() => process.exit(0))", DONE, 1, /were not read/],
  ["keeps the status of a failed run", ".then(() => process.exit(3))", DONE, 3, /were not read/],
]) {
  test(`a checked broker that is never closed ${situation}`, (t) => {
    const program = script(temporaryFolder(t), GREET, ...responses(CHECKED, verdict), "read line");
    const done = node(`startBroker()${ending}`, undefined, { KBROKER_PROGRAM: program });
    assert.match(done.stderr, output);
    assert.equal(done.status, status);
  });
}

/** Run code that loads the library itself, after it has imitated the internals of a runner. */
function inRunner(code, program, variables) {
  const load = `const load = () => require(${JSON.stringify(require.resolve("kbroker"))});`;
  const env = { KBROKER_PROGRAM: program, ...variables };
  return spawnSync(process.execPath, ["-e", load + code], { env, encoding: "utf8", timeout: 60_000 });
}

// The `full` tests run these two cases with the real runners.
test("Jest closes a checked broker after the hooks of its file", (t) => {
  const folder = temporaryFolder(t);
  fs.mkdirSync(path.join(folder, "@jest"));
  fs.writeFileSync(path.join(folder, "@jest/globals.js"), "module.exports = globalThis.api;");
  const code = `const root = { hooks: [] };
    globalThis[Symbol("JEST_STATE_SYMBOL")] = { rootDescribeBlock: root, hasStarted: false, unhandledErrors: [] };
    const adding = (type) => (fn) => root.hooks.push({ type, fn });
    globalThis.api = { beforeAll: adding("beforeAll"), afterAll: adding("afterAll") };
    const { startBroker } = load();
    api.beforeAll(() => startBroker());
    api.afterAll(() => console.log("own hook"));
    const listed = ["beforeAll", "afterAll"].flatMap((type) => root.hooks.filter((hook) => hook.type === type));
    (async () => { for (const hook of listed) await hook.fn(); })().catch((error) => console.log(error.message));`;
  const program = script(folder, GREET, ...responses(CHECKED, FOUND), "read line");
  assert.match(inRunner(code, program, { NODE_PATH: folder }).stdout, /^own hook\n.*never closed.*lost/s);
});

test("Vitest keeps a checked broker after a file with warnings, and fails one with errors", (t) => {
  const found = (level) => `"result": {"findings": [{"level": "${level}"}]}`;
  const bodies = [CHECKED, found("warning"), found("error"), FOUND];
  const code = `class TestRunner { onAfterRunSuite(file) { console.log(file.result.state); } }
    globalThis.__vitest_index__ = { TestRunner };
    const file = { result: { state: "pass" } };
    file.file = file;
    const finish = () => new TestRunner().onAfterRunSuite(file);
    load().startBroker().then(finish).then(finish).then(() => console.log(file.result.errors[0].message));`;
  const program = script(temporaryFolder(t), GREET, ...responses(...bodies), "read line");
  assert.match(inRunner(code, program).stdout, /^pass\nfail\n.*never closed.*lost/s);
});

const JEST = { JEST_WORKER_ID: "1" };
const VITEST = { VITEST_WORKER_ID: "1" };
for (const [runner, variables, internals] of [
  ["Jest without its state", JEST, ""],
  ["Jest with another state", JEST, 'globalThis[Symbol("JEST_STATE_SYMBOL")] = { root: {} };'],
  ["Vitest without its globals", VITEST, ""],
  ["Vitest with another runner", VITEST, "globalThis.__vitest_index__ = { TestRunner: {} };"],
]) {
  test(`${runner} runs, and is warned once if a checked broker is left to the test`, (t) => {
    const program = script(temporaryFolder(t), GREET, ...responses(CHECKED, DONE, CHECKED, DONE, CHECKED, DONE));
    const code = `${internals} const kbroker = load();
      const open = () => kbroker.startBroker().then((kafka) => kafka.close());
      kbroker.withBroker(Boolean).then(() => setTimeout(() => { console.error("first"); open().then(open); }));`;
    const { stderr, status } = inRunner(code, program, variables);
    assert.match(stderr, /^first\n.*KBrokerWarning: .*this version of (Jest|Vitest)/);
    assert.equal(stderr.split("KBrokerWarning").length, 2);
    assert.equal(status, 0);
  });
}

test("variables that are no strings, as Jest keeps them, are sent as strings", (t) => {
  const program = script(temporaryFolder(t), GREET, ...responses(STARTED));
  const code = `process.env = { A: 1, B: true, C: undefined }; startBroker({ program: ${JSON.stringify(program)} })`;
  assert.equal(node(code).status, 0);
  assert.deepEqual(JSON.parse(fs.readFileSync(`${program}.log`, "utf8")).params.environment, { A: "1", B: "true" });
});

test("a start omits a directory that is gone, and names that no variable can have", (t) => {
  const folder = temporaryFolder(t);
  const program = script(folder, GREET, ...responses(STARTED));
  fs.mkdirSync(path.join(folder, "gone"));
  const code = `fs.rmdirSync(process.cwd()); process.env = { "": "1", "=C:": "2", "A=": "3", AB: "" };
    startBroker({ program: ${JSON.stringify(program)} })`;
  assert.equal(node(code, path.join(folder, "gone")).status, 0);
  assert.deepEqual(JSON.parse(fs.readFileSync(`${program}.log`, "utf8")).params, { environment: { AB: "" } });
});

test("no warning is given for a broker that its test closes, and no error for one that failed to close", (t) => {
  const program = script(temporaryFolder(t), GREET, ...responses(CHECKED, FOUND), "read line");
  const code = `load().startBroker({ onTestFinished() {}, task: {} }).then((kafka) => kafka.close())
    .catch((error) => { console.log(error.message); process.exit(); });`;
  const { stdout, stderr, status } = inRunner(code, program, VITEST);
  assert.deepEqual([stdout, stderr, status], ["lost\n", "", 0]);
});

test("the program is the option, else the variable, else the platform package, else on the PATH", (t) => {
  const folder = temporaryFolder(t);
  // Each of these hosts then idles, which must not keep Node alive.
  const named = (place, name) => script(place, GREET, ...responses(STARTED.replace("fake:1", name)), "read line");
  const found = (options, env) => {
    const code = `startBroker(${JSON.stringify(options)}).then((kafka) => process.stdout.write(kafka.bootstrap))`;
    const { stdout, status } = node(code, path.join(folder, "bin"), { PATH: path.join(folder, "bin"), ...env });
    assert.equal(status, 0);
    return stdout;
  };
  named(path.join(folder, "bin"), "path");
  assert.equal(found({}), "path");
  named(path.join(folder, "node_modules", `kbroker-${process.platform}-${process.arch}`, "kbroker"), "package");
  assert.equal(found({}), "package");
  const env = { KBROKER_PROGRAM: named(path.join(folder, "a"), "variable") };
  assert.equal(found({}, env), "variable");
  assert.equal(found({ program: named(path.join(folder, "b"), "option") }, env), "option");
});

test("an ES module can import each name, and the types declare each", async () => {
  const names = Object.keys(require("kbroker")).sort();
  const imported = await import("kbroker");
  assert.deepEqual(
    names.filter((name) => !imported[name]),
    [],
  );
  const types = fs.readFileSync(path.join(__dirname, "../lib/index.d.ts"), "utf8");
  const declared = [...types.matchAll(/^export (?:function|class) (\w+)/gm)].map((match) => match[1]);
  assert.deepEqual([...new Set(declared)].sort(), names);
});

test("a test of Vitest gets the report in its error if it has failed, and then closes its broker", async (t) => {
  const bodies = [STARTED, DONE, STARTED, '"result": {"text": "report"}', CRASHED];
  const program = script(temporaryFolder(t), GREET, ...responses(...bodies));
  const finish = async (result) => {
    const hooks = [];
    await startBroker({ onTestFinished: (hook) => hooks.unshift(hook), task: { result } }, { program });
    for (const hook of hooks) await hook();
  };
  await finish({ state: "pass" });
  const errors = [{ message: "mine" }];
  await assert.rejects(finish({ state: "fail", errors }), { name: "BrokerFailed" });
  assert.equal(errors[0].message, "mine\n\nreport");
});
