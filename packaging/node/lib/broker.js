"use strict";

const fs = require("node:fs");
const { decode } = require("./codec.js");
const { InvalidArgument } = require("./errors.js");
const { request } = require("./host.js");
const { operations } = require("./operations.js");
const { closeAtEnd } = require("./unclosed.js");

const NODE_OPERATIONS = ["stop", "kill", "start", "pause", "resume"];

/** A running broker or cluster. index.d.ts describes it. */
class Broker {
  #host;
  #started;
  /** @type {Promise<void> | undefined} */
  #closing;
  #show;
  #onClosed;

  /**
   * @param {ReturnType<typeof import("./host.js").hostFor>} host
   * @param {any} result of the method `start`
   * @param {(text: string) => void} show
   * @param {boolean} isManaged whether the library closes it after its test
   */
  constructor(host, result, show, isManaged) {
    const started = decode(result, "any");
    this.#host = host;
    this.#started = started;
    this.#show = show;
    this.#onClosed = started.is_checked ? closeAtEnd(this, isManaged) : undefined;
    /** @type {string} */
    this.bootstrap = started.bootstrap;
    this.brokers = this.bootstrap.split(",");
    this.registryUrl = started.registry_url ?? undefined;
    const methods = operations((operation, fields) => this.#request("call", { operation, arguments: fields }));
    Object.assign(this, methods);
    /** @type {{id: number}[]} */
    const nodes = started.nodes;
    this.nodes = nodes.map((node) => {
      const own = NODE_OPERATIONS.map((name) => [name, () => methods[name]({ node: node.id })]);
      return { ...node, ...Object.fromEntries(own) };
    });
  }

  credentials(user = "admin") {
    const { login } = this.#started;
    if (!login) throw new InvalidArgument("The broker has no logins. Start it with { secure: true }.");
    return {
      ca: fs.readFileSync(login.ca_file, "utf8"),
      mechanism: login.mechanism,
      username: user,
      password: lookUp("user", user, login.passwords),
    };
  }

  /** @param {string} client */
  clientSettings(client, user = "admin") {
    const byClient = lookUp("user", user, this.#started.client_settings);
    return { ...lookUp("client", client, { kafkajs: this.#kafkajsSettings(user), ...byClient }) };
  }

  /**
   * @param {string} [failedTest]
   * @param {number} [beganMs]
   * @returns {Promise<string>}
   */
  async report(failedTest, beganMs) {
    return this.#closing ? "" : (await this.#request("report", { failed_test: failedTest, began_ms: beganMs })).text;
  }

  async close() {
    if (this.#closing) {
      await Promise.allSettled([this.#closing]); // the first caller gets the error
      return;
    }
    this.#closing = this.#request("stop")
      .finally(this.#onClosed)
      .then(({ text }) => {
        if (text) this.#show(text);
      });
    await this.#closing;
  }

  [Symbol.asyncDispose]() {
    return this.close();
  }

  /** @param {string} user */
  #kafkajsSettings(user) {
    const brokers = [...this.brokers];
    if (!this.#started.login) return { brokers };
    const { ca, mechanism, username, password } = this.credentials(user);
    return { brokers, ssl: { ca }, sasl: { mechanism: mechanism.toLowerCase(), username, password } };
  }

  /** @param {string} method */
  #request(method, params = {}) {
    return request(this.#host, method, { broker: this.#started.broker, ...params });
  }
}

/**
 * @param {string} kind
 * @param {string} name
 * @param {Record<string, any>} known
 */
function lookUp(kind, name, known) {
  if (Object.hasOwn(known, name)) return known[name];
  throw new InvalidArgument(`Unknown ${kind} '${name}'. Use one of: ${Object.keys(known).join(", ")}.`);
}

module.exports = { Broker };
