// Makes a method of each row of generated/table.js.
"use strict";

const { camelCase, decode, encode, encodeFields } = require("./codec.js");
const { InvalidArgument } = require("./errors.js");
const { OPERATIONS } = require("./generated/table.js");

/** @typedef {(operation: string, fields: object) => Promise<any>} Call */

class Rule {
  #call;

  /**
   * @param {Call} call
   * @param {number} id
   */
  constructor(call, id) {
    this.#call = call;
    this.id = id;
  }

  async hits() {
    return (await this.#call("faults/get", { rule: this.id })).hits;
  }

  async release() {
    await this.#call("faults/release", { rule: this.id });
  }

  async remove() {
    await this.#call("faults/remove", { rule: this.id });
  }

  [Symbol.asyncDispose]() {
    return this.remove();
  }
}

/**
 * Return the methods. That of `faults/fill_disk` is `faults.fillDisk`.
 * @param {Call} call
 */
function operations(call) {
  /** @type {Record<string, any>} */
  const methods = {};
  // Sorted, so that an operation comes before a family of the same name, and gets its methods.
  for (const path of Object.keys(OPERATIONS).sort()) {
    const [first, second] = path.split("/").map(camelCase);
    const method = (/** @type {unknown[]} */ ...values) => perform(call, path, values);
    methods[first] = second ? Object.assign(methods[first] ?? {}, { [second]: method }) : method;
  }
  return methods;
}

/**
 * @param {Call} call
 * @param {string} path
 * @param {unknown[]} values the required arguments, and perhaps the options
 */
async function perform(call, path, values) {
  const { required, optional, result: type, field } = OPERATIONS[path];
  const names = Object.keys(required);
  const hasOptions = Object.keys(optional).length > 0;
  const count = values.findLastIndex((each) => each !== undefined) + 1;
  if (count < names.length || count > names.length + (hasOptions ? 1 : 0)) {
    const usage = [...names, ...(hasOptions ? ["options?"] : [])].join(", ");
    throw new InvalidArgument(`${camelCase(path).replace("/", ".")} takes the arguments (${usage}).`);
  }
  const given = values[names.length];
  const fields = encodeFields(given === undefined ? {} : given, optional, "the options");
  names.forEach((name, index) => {
    fields[name] = encode(values[index], required[name], name);
  });
  if (fields.rule instanceof Rule) fields.rule = fields.rule.id;
  const result = await call(path, fields);
  for (const warning of result.warnings ?? []) process.emitWarning(warning, "KBrokerWarning");
  if (type === "rule") return new Rule(call, result.id);
  return type && decode(field ? result[field] : result, type);
}

module.exports = { operations };
