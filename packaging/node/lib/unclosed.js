// The checker gives its verdict when a broker is closed. So that no finding is lost, this module
// closes the checked brokers that a run leaves open, after the run's own hooks, and fails the run.
//
// Jest and Vitest end their workers by force, and have no public way for a library to add a last
// hook. So this module uses their internals, if they have the shape that it knows, and else warns.
"use strict";

const { setImmediate } = require("node:timers");
const { CheckFailed } = require("./errors.js");

const NEVER_CLOSED = "A broker with the checker on was never closed.";
const UNREAD = `${NEVER_CLOSED} Its findings were not read. Call close(), or use withBroker.`;
const HOOK_TIMEOUT_MS = 120_000;
const REGISTRY = Symbol.for("kbroker unclosed brokers");

/** @typedef {{close(): Promise<void>}} Closable */
/** @typedef {{open: Set<Closable>, hasJestHook?: boolean, isWatching?: boolean, warning?: string}} Registry */

/** @type {any} */
const globals = globalThis;
// Not a variable of the module, which jest.resetModules() loads anew.
globals[REGISTRY] ??= { open: new Set() };
/** @type {Registry} */
const registry = globals[REGISTRY];

/**
 * Have a broker closed at the end of the run, unless the returned function is called before.
 * @param {Closable} kafka
 * @param {boolean} isManaged whether the library closes it after its test anyway
 * @returns {() => void}
 */
function closeAtEnd(kafka, isManaged) {
  const jest = jestState();
  if (jest && !registry.hasJestHook) return failJestUnlessClosed(jest);
  if (!jest && !registry.isWatching) watch();
  if (registry.warning && !isManaged) {
    process.emitWarning(registry.warning, "KBrokerWarning");
    registry.warning = undefined;
  }
  registry.open.add(kafka);
  return () => registry.open.delete(kafka);
}

async function closeAll(brokers = [...registry.open]) {
  const outcomes = await Promise.allSettled(brokers.map((kafka) => kafka.close()));
  const failures = outcomes.flatMap((each) => (each.status === "rejected" ? [String(each.reason)] : []));
  if (failures.length > 0) throw new CheckFailed([NEVER_CLOSED, ...failures].join("\n"));
}

function watch() {
  registry.isWatching = true;
  const runner = globals.__vitest_index__?.TestRunner?.prototype; // since Vitest 4.1
  if (typeof runner?.onAfterRunSuite === "function") {
    watchVitestFiles(runner);
  } else {
    watchProcess();
    const name = process.env.VITEST_WORKER_ID ? "Vitest" : process.env.JEST_WORKER_ID && "Jest";
    if (name) {
      registry.warning = `With this version of ${name}, a checked broker that is never closed can lose its findings. Call close(), or use withBroker.`;
    }
  }
}

/**
 * Vitest reports before it ends its workers, so look after each file. A broker without errors
 * stays open, because the worker's next file may share it.
 * @param {any} runner
 */
function watchVitestFiles(runner) {
  const original = runner.onAfterRunSuite;
  runner.onAfterRunSuite = async function (/** @type {any[]} */ ...values) {
    const [suite] = values;
    if (suite?.result && suite.file === suite) {
      const open = [...registry.open];
      const areFailing = await Promise.all(open.map(isFailing));
      await closeAll(open.filter((_, index) => areFailing[index])).catch(({ name, message, stack }) => {
        suite.result.state = "fail";
        suite.result.errors = [...(suite.result.errors ?? []), { name, message, stack }];
      });
    }
    return original.apply(this, values);
  };
}

/** @param {any} kafka */
function isFailing(kafka) {
  return kafka.findings().then(
    (/** @type {{findings: {level: string}[]}} */ { findings }) => findings.some(({ level }) => level === "error"),
    () => true, // it has crashed or is being closed, and close() tells which
  );
}

function watchProcess() {
  let hasFailed = false;
  let isIdle = false;
  /** @param {unknown} reason */
  const fail = (reason) => {
    process.stderr.write(`${reason}\n`);
    hasFailed = true;
  };
  // Runners set the status in listeners of their own, so this one is moved behind those.
  const setStatus = () => {
    if (registry.open.size > 0) fail(UNREAD); // process.exit() leaves no time to ask the host
    if (hasFailed && !process.exitCode) process.exitCode = 1;
  };
  process.on("exit", setStatus);
  process.on("beforeExit", () => {
    process.off("exit", setStatus).on("exit", setStatus);
    if (registry.open.size === 0) return;
    // node:test begins its last hooks at this event, so wait until the process is idle again.
    isIdle = !isIdle;
    if (isIdle) setImmediate(() => {});
    else closeAll().catch(fail);
  });
}

/** @returns {any} the state of jest-circus for the current test file, if there is one of a known shape */
function jestState() {
  return Object.getOwnPropertySymbols(globals)
    .filter((symbol) => symbol.description === "JEST_STATE_SYMBOL")
    .map((symbol) => globals[symbol])
    .find((state) => Array.isArray(state?.rootDescribeBlock?.hooks) && Array.isArray(state.unhandledErrors));
}

/** Add an afterAll hook to the test file. That is possible only until its tests begin. */
function addJestHook() {
  const jest = jestState();
  if (jest?.hasStarted !== false || registry.hasJestHook) return;
  const block = jest.currentDescribeBlock;
  const last = () => closeAll();
  try {
    // @ts-expect-error Jest provides this module to the code that it runs
    const { afterAll, beforeAll } = require("@jest/globals");
    jest.currentDescribeBlock = jest.rootDescribeBlock; // the library may be loaded in a describe block
    beforeAll(() => moveJestHookLast(jest, last));
    afterAll(last, HOOK_TIMEOUT_MS);
    registry.hasJestHook = true;
  } catch {
    // A run without the checker needs no hook, and closeAtEnd fails one that would lose findings.
  } finally {
    jest.currentDescribeBlock = block;
  }
}

/**
 * Exchange the contents of the file's afterAll hooks, whose order Jest has already fixed.
 * @param {any} jest
 * @param {() => Promise<void>} last the function of our hook
 */
function moveJestHookLast(jest, last) {
  /** @type {any[]} */
  const hooks = jest.rootDescribeBlock.hooks.filter((/** @type {any} */ hook) => hook.type === "afterAll");
  const contents = hooks.map((hook) => ({ ...hook }));
  const ours = hooks.findIndex((hook) => hook.fn === last);
  contents.push(...contents.splice(ours, 1));
  for (const [index, hook] of hooks.entries()) Object.assign(hook, contents[index]);
}

/** @param {any} jest */
function failJestUnlessClosed(jest) {
  const error = new CheckFailed(UNREAD);
  jest.unhandledErrors.push(error);
  return () => {
    jest.unhandledErrors = jest.unhandledErrors.filter((/** @type {unknown} */ each) => each !== error);
  };
}

addJestHook();

module.exports = { closeAtEnd };
