// Runs lib/unclosed.js with an imitated process and runner. host.test.js has the cases with real processes.
"use strict";

const assert = require("node:assert/strict");
const { EventEmitter } = require("node:events");
const fs = require("node:fs");
const { test } = require("node:test");
const { setImmediate: settle } = require("node:timers/promises");
const vm = require("node:vm");
const errors = require("../lib/errors.js");

const SOURCE = fs.readFileSync(require.resolve("../lib/unclosed.js"), "utf8");

/** Imitate a process with these globals. `load` loads the module anew, as after jest.resetModules(). */
function imitate(globals = {}, modules = {}, env = {}) {
  const seen = { stderr: "", warnings: [], immediates: 0 };
  const process = Object.assign(new EventEmitter(), {
    env,
    stderr: { write: (text) => (seen.stderr += text) },
    emitWarning: (text) => seen.warnings.push(text),
  });
  const known = { "./errors.js": errors, "node:timers": { setImmediate: () => seen.immediates++ }, ...modules };
  const load = () => {
    const module = {};
    const run = vm.compileFunction(SOURCE, ["globalThis", "process", "require", "module"]);
    run(globals, process, (name) => known[name] ?? assert.fail(`no module ${name}`), module);
    return module.exports.closeAtEnd;
  };
  return { process, seen, load };
}

/** Register a broker that has findings of these levels, and fails to close if one is an error. */
function open(closeAtEnd, ...levels) {
  const kafka = {
    closes: 0,
    findings: async () => ({ findings: levels.map((level) => ({ level })) }),
    async close() {
      kafka.closes++;
      forget();
      if (levels.includes("error")) throw new Error("lost");
    },
  };
  const forget = closeAtEnd(kafka, false);
  return kafka;
}

function imitateJest(changes) {
  const root = { hooks: [] };
  const state = { rootDescribeBlock: root, currentDescribeBlock: root, hasStarted: false, unhandledErrors: [] };
  Object.assign(state, changes);
  const adding = (type) => (fn, timeout) => state.currentDescribeBlock.hooks.push({ type, fn, timeout });
  const api = { beforeAll: adding("beforeAll"), afterAll: adding("afterAll") };
  const globals = { [Symbol("other")]: { ...state, hasStarted: true }, [Symbol("JEST_STATE_SYMBOL")]: state };
  return { state, api, globals, ...imitate(globals, { "@jest/globals": api }) };
}

test("Jest gets one pair of hooks for the file, also from a describe block and after a reset of modules", async () => {
  const block = { hooks: [] };
  const { state, load, process } = imitateJest({ currentDescribeBlock: block });
  const brokers = [open(load(), "error"), open(load()), open(load(), "error")];
  const { hooks } = state.rootDescribeBlock;
  assert.deepEqual(
    hooks.map(({ type }) => type),
    ["beforeAll", "afterAll"],
  );
  assert.ok(hooks[1].timeout >= 60_000, "Jest's default of 5 s is too short to close a cluster");
  assert.equal(state.currentDescribeBlock, block);
  assert.deepEqual([block.hooks, state.unhandledErrors, process.eventNames()], [[], [], []]);
  await assert.rejects(hooks[1].fn(), { name: "CheckFailed", message: /never closed.\nError: lost\nError: lost$/ });
  await hooks[1].fn();
  assert.deepEqual(
    brokers.map(({ closes }) => closes),
    [1, 1, 1],
  );
});

test("Jest's other hooks keep their order and their timeouts", () => {
  const { state, api, load } = imitateJest();
  api.afterAll(Boolean, 1);
  load();
  api.afterAll(Number, 2);
  api.beforeAll(Object, 3);
  api.afterAll(String, 4);
  const { hooks } = state.rootDescribeBlock;
  const [first, moving, ours, second, before, third] = hooks.map((hook) => ({ ...hook }));
  moving.fn();
  assert.deepEqual(hooks, [first, moving, second, third, before, ours]);
});

for (const [situation, imitation] of [
  ["its tests have begun", () => imitateJest({ hasStarted: true })],
  ["it does not say whether they have", () => imitateJest({ hasStarted: undefined })],
  ["its module is missing", (jest = imitateJest()) => ({ ...jest, ...imitate(jest.globals) })],
]) {
  test(`Jest has an error for each checked broker until it is closed, if ${situation}`, async () => {
    const { state, load } = imitation();
    state.unhandledErrors.push("other");
    const brokers = [open(load()), open(load())];
    const [, first, second] = state.unhandledErrors;
    assert.match(String(first), /^CheckFailed: .*were not read/);
    await brokers[0].close();
    assert.deepEqual(state.unhandledErrors, ["other", second]);
    await brokers[1].close();
    assert.deepEqual([state.unhandledErrors, state.rootDescribeBlock.hooks], [["other"], []]);
  });
}

for (const changes of [{ unhandledErrors: undefined }, { rootDescribeBlock: {} }]) {
  test(`a state of Jest with other ${Object.keys(changes)} is not used`, () => {
    const { load, process } = imitateJest(changes);
    open(load());
    assert.equal(process.listenerCount("exit"), 1);
  });
}

test("Vitest closes only the brokers that have errors or have crashed, and only after a file", async () => {
  class TestRunner {
    onAfterRunSuite(...values) {
      return [this, ...values];
    }
  }
  const { load, process } = imitate({ __vitest_index__: { TestRunner } });
  const brokers = [open(load(), "warning"), open(load(), "warning", "error"), open(load()), open(load())];
  brokers[3].findings = () => Promise.reject(new Error("crashed"));
  const closes = () => brokers.map((kafka) => kafka.closes);
  const [runner, file] = [new TestRunner(), {}];
  file.file = file;
  for (const suite of [undefined, file, { file, result: {} }]) {
    assert.deepEqual(await runner.onAfterRunSuite(suite, 2), [runner, suite, 2]);
  }
  assert.deepEqual(closes(), [0, 0, 0, 0]);
  file.result = { state: "pass", errors: ["earlier"] };
  await runner.onAfterRunSuite(file);
  assert.deepEqual(closes(), [0, 1, 0, 1]);
  const [earlier, { name, message }] = file.result.errors;
  assert.deepEqual([file.result.state, earlier, name], ["fail", "earlier", "CheckFailed"]);
  assert.match(message, /never closed.*lost/s);
  assert.deepEqual(process.eventNames(), []);
});

test("the warning names the runner, and other runners get none", () => {
  const names = [{ JEST_WORKER_ID: "1" }, { JEST_WORKER_ID: "1", VITEST_WORKER_ID: "1" }, {}].map((env) => {
    const { load, seen } = imitate({}, {}, env);
    open(load());
    return seen.warnings.map((text) => text.match(/version of (\w+)/)[1]);
  });
  assert.deepEqual(names, [["Jest"], ["Vitest"], []]);
});

test("a process closes its brokers when it is idle again, and fails although its runner sets a status", async () => {
  const { load, process, seen } = imitate();
  const kafka = open(load(), "error");
  process.on("exit", () => (process.exitCode = 0));
  process.emit("beforeExit");
  assert.deepEqual([kafka.closes, seen.immediates], [0, 1]);
  process.emit("beforeExit");
  await settle();
  process.emit("beforeExit");
  assert.deepEqual([kafka.closes, seen.immediates, process.listenerCount("exit")], [1, 1, 2]);
  process.emit("exit");
  assert.match(seen.stderr, /^CheckFailed: .*never closed.\nError: lost\n$/);
  assert.equal(process.exitCode, 1);
});
