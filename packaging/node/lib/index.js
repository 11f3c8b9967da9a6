// Starts brokers, and ties them to tests. index.d.ts describes the functions.
"use strict";

const fs = require("node:fs");
const { performance } = require("node:perf_hooks");
const { Broker } = require("./broker.js");
const { encodeFields } = require("./codec.js");
const {
  BrokerFailed,
  CheckFailed,
  ControlError,
  HostFailed,
  InvalidArgument,
  KBrokerError,
  WaitTimeout,
} = require("./errors.js");
const { START_OPTIONS } = require("./generated/table.js");
const { hostFor, request } = require("./host.js");
const { findProgram } = require("./program.js");

/** @param {any[]} values a test's context, options, or both */
function startBroker(...values) {
  return start(values, isTest(values[0]));
}

/**
 * @param {any[]} values
 * @param {boolean} isManaged whether the library closes the broker after its test
 */
async function start(values, isManaged) {
  const test = isTest(values[0]) ? values.shift() : undefined;
  if (values.length > 1) throw new InvalidArgument("startBroker takes the arguments (test?, options?).");
  const fields = { ...START_OPTIONS, program: "string" };
  const { program, ...params } = encodeFields(values[0] ?? {}, fields, "the options");
  if (program != null && typeof program !== "string") throw new InvalidArgument("program must be a string.");
  Object.assign(params, surroundings(nameOf(test)));
  const host = hostFor(findProgram(program ?? undefined));
  const kafka = new Broker(host, await request(host, "start", params), (text) => show(test, text), isManaged);
  if (test) {
    // Vitest runs hooks last to first. node:test runs them first to last, so ours adds another:
    // the report, and the test's own hooks that disconnect its clients, must still find the broker.
    if (test.onTestFinished) test.onTestFinished(() => kafka.close());
    else test.after(() => test.after(() => closeAfter(test, kafka)));
    reportOnFailure(test, kafka);
  }
  return kafka;
}

/** @param {any} test its context. Without one, the global `expect` of Jest or Vitest knows the name. */
function nameOf(test) {
  const name = test?.task?.name ?? test?.name ?? Reflect.get(globalThis, "expect")?.getState?.().currentTestName;
  return String(name ?? "").replace(/[\p{Cc}\p{Cs}]/gu, " "); // which no environment variable can hold
}

/** Return the test's own environment and directory. The host has those of the first test that used it. */
function surroundings(test = "") {
  // Jest's process.env keeps values that are no strings.
  const variables = Object.entries(process.env).filter(([name, value]) => /^[^=]+$/.test(name) && value !== undefined);
  const environment = Object.fromEntries(variables.map(([name, value]) => [name, String(value)]));
  if (test) environment.KBROKER_TEST_NAME = test;
  try {
    return { environment, directory: fs.realpathSync(process.cwd()) };
  } catch {
    return { environment }; // a test has removed the directory, so no path can be relative to it
  }
}

/** @param {any[]} values perhaps options, and a function */
async function withBroker(...values) {
  const body = values.pop();
  if (typeof body !== "function") throw new InvalidArgument("withBroker takes the arguments (options?, function).");
  const kafka = await start(values, true);
  let result;
  try {
    result = await body(kafka);
  } catch (error) {
    const report = await reportOrExcuse(kafka);
    const failure = await kafka.close().then(() => "", String);
    annotate(error, [report, failure].filter(Boolean).join("\n"));
    throw error;
  }
  await kafka.close();
  return result;
}

/**
 * @param {any} test
 * @param {{report(failedTest: string, beganMs: number): Promise<string>}} kafka
 */
function reportOnFailure(test, kafka) {
  if (!isTest(test)) throw new InvalidArgument("reportOnFailure takes the context of a test of node:test or Vitest.");
  const beganMs = Math.floor(performance.timeOrigin + performance.now()); // tests often fake Date
  if (test.onTestFinished) {
    test.onTestFinished(async () => {
      const { state, errors } = test.task.result;
      if (state === "fail") annotate(errors?.[0], await reportOrExcuse(kafka, test.task.name, beganMs));
    });
  } else {
    test.after(async () => {
      if (!test.passed) show(test, await reportOrExcuse(kafka, test.name, beganMs));
    });
  }
}

/**
 * @param {any} test of node:test, which drops the error of a hook if the test has failed already
 * @param {{close(): Promise<void>}} kafka
 */
function closeAfter(test, kafka) {
  return test.passed ? kafka.close() : kafka.close().catch((error) => show(test, String(error)));
}

/** @param {any} value */
function isTest(value) {
  return typeof (value?.onTestFinished ?? value?.after) === "function";
}

/** @param {{report(failedTest: string, beganMs: number): Promise<string>}} kafka */
function reportOrExcuse(kafka, name = "", beganMs = 0) {
  return kafka.report(name, beganMs).catch((error) => `There is no report of the broker. ${error.message}`);
}

/**
 * @param {any} test
 * @param {string} text
 */
function show(test, text) {
  if (!text) return;
  if (test?.diagnostic) for (const line of text.split("\n")) test.diagnostic(line);
  else process.stderr.write(`${text}\n`);
}

/**
 * Add text to an error. Some runners print its message, and others its stack, which repeats that.
 * @param {any} error
 * @param {string} text
 */
function annotate(error, text) {
  if (!text) return;
  const { message, stack } = error ?? {};
  const longer = `${message}\n\n${text}`;
  if (typeof message !== "string" || !Reflect.set(error, "message", longer)) return show(undefined, text);
  if (typeof stack !== "string") return;
  const isRepeated = message !== "" && stack.includes(message);
  Reflect.set(error, "stack", isRepeated ? stack.replace(message, () => longer) : `${stack}\n\n${text}`);
}

module.exports = {
  startBroker,
  withBroker,
  reportOnFailure,
  KBrokerError,
  ControlError,
  InvalidArgument,
  WaitTimeout,
  BrokerFailed,
  CheckFailed,
  HostFailed,
};
