// The process `kbroker host`, which serves concurrent requests as JSON lines.
// It ends with this process, which holds its standard input.
"use strict";

const childProcess = require("node:child_process");
const readline = require("node:readline");
// Taken now, before a test can install fake timers.
const { setTimeout, clearTimeout } = require("node:timers");
const { errorFrom } = require("./errors.js");
const { PROTOCOL, VERSION } = require("./generated/table.js");
const { INSTALL_HINT, locate, obstacle } = require("./program.js");
const { endWithRunner } = require("./runner.js");

const GREETING_TIMEOUT_MS = 60_000;
const EXIT_GRACE_MS = 5_000;
const STDERR_TAIL_MAX = 4096;
const NO_HOST = `did not start as a host of protocol ${PROTOCOL}`;

/** @typedef {{result?: any, error?: {kind: string, message: string}}} Response */

class Host {
  /** @type {Map<number, (response: Response) => void>} */
  #pending = new Map();
  /** @type {string[] | undefined} the requests that wait for the greeting */
  #unsent = [];
  #lastId = 0;
  #stderr = "";
  #program;
  #child;
  #timer;
  /** @type {string | undefined} why the host is of no more use */
  failure;

  /** @param {string} program */
  constructor(program) {
    this.#program = program;
    const child = childProcess.spawn(program, ["host", "--protocol", String(PROTOCOL)], {
      env: process.env, // Jest gives a test its own copy
    });
    this.#child = child;
    this.#timer = setTimeout(() => this.#refuse("did not respond"), GREETING_TIMEOUT_MS).unref();
    child.on("error", (error) => {
      const cause = obstacle(locate(program));
      this.#fail(cause ?? `The program ${program} was not found or cannot be run (${error.message}). ${INSTALL_HINT}`);
    });
    child.on("exit", () => {
      // "close" follows once the last words are read, unless another process holds the pipes.
      clearTimeout(this.#timer);
      this.#timer = setTimeout(() => this.#ended(), EXIT_GRACE_MS).unref();
    });
    child.on("close", () => this.#ended());
    child.stdin.on("error", () => {}); // only if the host has ended, which "close" reports
    child.stderr.setEncoding("utf8").on("data", (text) => {
      this.#stderr = (this.#stderr + text).slice(-STDERR_TAIL_MAX);
      process.stderr.write(text);
    });
    readline.createInterface({ input: child.stdout }).on("line", (line) => this.#receive(line));
    this.#keepAliveWhileBusy();
  }

  /**
   * @param {string} method
   * @param {object} params
   * @returns {Promise<Response>}
   */
  send(method, params) {
    const id = ++this.#lastId;
    const line = `${JSON.stringify({ id, method, params })}\n`;
    return new Promise((resolve) => {
      if (this.failure) return resolve({ error: { kind: "HostFailed", message: this.failure } });
      this.#pending.set(id, resolve);
      this.#keepAliveWhileBusy();
      if (this.#unsent) this.#unsent.push(line);
      else this.#child.stdin.write(line);
    });
  }

  /** @param {string} line */
  #receive(line) {
    if (this.failure) return;
    const message = parse(line);
    if (this.#unsent) return this.#greet(message, this.#unsent);
    const resolve = this.#pending.get(message?.id);
    if (!resolve) {
      return this.#fail(`The host ${this.#program} sent a line that is no response: ${line.slice(0, 300)}`);
    }
    this.#pending.delete(message.id);
    this.#keepAliveWhileBusy();
    resolve(message);
  }

  /**
   * @param {any} greeting
   * @param {string[]} unsent
   */
  #greet(greeting, unsent) {
    if (greeting?.protocol !== PROTOCOL) return this.#refuse(NO_HOST);
    if (isOlder(String(greeting.version), VERSION)) return this.#refuse(`has version ${greeting.version}`);
    clearTimeout(this.#timer);
    this.#unsent = undefined;
    this.#child.stdin.write(unsent.join(""));
  }

  #ended() {
    if (this.#unsent) return this.#refuse(NO_HOST);
    const status = this.#child.signalCode ?? `exit status ${this.#child.exitCode}`;
    this.#fail(`The host ${this.#program} has ended, and its brokers with it (${status}).`);
  }

  /** @param {string} problem */
  #refuse(problem) {
    this.#fail(
      obstacle(locate(this.#program)) ??
        `The program ${this.#program} ${problem}. This library needs kbroker ${VERSION} or later. ${INSTALL_HINT}`,
    );
  }

  /** @param {string} reason */
  #fail(reason) {
    if (this.failure) return;
    this.failure = `${reason}\n${this.#stderr}`.trim();
    clearTimeout(this.#timer);
    this.#child.stdin.destroy();
    this.#child.kill();
    for (const resolve of this.#pending.values()) {
      resolve({ error: { kind: "HostFailed", message: this.failure } });
    }
    this.#pending.clear();
    this.#keepAliveWhileBusy();
  }

  #keepAliveWhileBusy() {
    const { stdin, stdout, stderr } = this.#child;
    /** @type {any[]} the pipes are sockets, but are not typed so */
    const handles = [this.#child, stdin, stdout, stderr];
    for (const handle of handles) {
      if (this.#pending.size > 0) handle.ref();
      else handle.unref();
    }
  }
}

/** @param {string} line */
function parse(line) {
  try {
    return JSON.parse(/[:,[] ?-?\d{16}/.test(line) ? quoteLargeNumbers(line) : line);
  } catch {
    return undefined; // the caller reports the line
  }
}

/**
 * Turn the whole numbers that JSON.parse would round into strings.
 * @param {string} json
 */
function quoteLargeNumbers(json) {
  let isInString = false;
  return json.replace(/\\.|"|-?\d[-+.\deE]*/g, (token) => {
    if (token === '"') isInString = !isInString;
    const isLarge = !isInString && /^-?\d{16,}$/.test(token) && !Number.isSafeInteger(Number(token));
    return isLarge ? `"${token}"` : token;
  });
}

/**
 * @param {string} version
 * @param {string} other
 */
function isOlder(version, other) {
  const [has, needs] = [version, other].map((each) => each.split(".").map((part) => Number.parseInt(part, 10)));
  const differences = [0, 1, 2].map((index) => (has[index] || 0) - (needs[index] || 0));
  return (differences.find((each) => each !== 0) ?? 0) < 0;
}

// Jest loads this module anew for each test file, but shares Node's own modules. If the hosts were
// kept here, a worker would start one for each file, and keep them all until it ends.
const SHARED = Symbol.for(`kbroker ${VERSION} hosts`);
if (!(SHARED in childProcess)) Object.defineProperty(childProcess, SHARED, { value: new Map() });
/** @type {Map<string, Host>} */
const hosts = Reflect.get(childProcess, SHARED);

/**
 * Return the host of a program, and start one if none runs.
 * @param {string} program
 */
function hostFor(program) {
  let host = hosts.get(program);
  if (!host || host.failure) {
    endWithRunner();
    host = new Host(program);
    hosts.set(program, host);
  }
  return host;
}

/**
 * Return the result of a request, or throw its error. This is no method of Host, because the
 * error must be of the classes that the calling test file has loaded.
 * @param {Host} host
 * @param {string} method
 * @param {object} params
 */
async function request(host, method, params) {
  const { result, error } = await host.send(method, params);
  if (error) throw errorFrom(error);
  return result;
}

module.exports = { hostFor, request };
