// Converts between JavaScript values and the host's JSON, by the types in generated/table.js.
// The host checks the arguments. This module refuses only what it could not pass on faithfully.
"use strict";

const { inspect, types } = require("node:util");
const { InvalidArgument } = require("./errors.js");
const { STRUCTS } = require("./generated/table.js");

/** @typedef {Record<string, string>} Fields the type of each field, by its name in JSON */
/** @typedef {{isArray: boolean, fields: Fields}} Struct */
/** @typedef {{required: Fields, optional: Fields, result?: string, field?: string}} Operation */

/** @type {Record<string, number>} */
const MILLISECONDS = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 };
const DURATION_PARTS = Object.keys(MILLISECONDS).map((unit) => `(?:(\\d+(?:\\.\\d+)?)${unit})?`);
const DURATION = new RegExp(`^(?=.)${DURATION_PARTS.join("")}$`);

/** @param {string} name */
function camelCase(name) {
  return name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
}

/**
 * Convert an object with names in camel case. Members that are undefined are left out.
 * @param {any} object
 * @param {Fields} fields
 * @param {string} what
 */
function encodeFields(object, fields, what) {
  const names = new Map(Object.keys(fields).map((name) => [camelCase(name), name]));
  const known = [...names.keys()].join(", ");
  if (!isObject(object)) throw refusal(what, `an object with some of ${known}`, object);
  /** @type {Record<string, unknown>} */
  const encoded = {};
  for (const [key, value] of Object.entries(object)) {
    const name = names.get(key);
    if (!name) throw new InvalidArgument(`Unknown field '${key}' in ${what}. Use one of: ${known}.`);
    if (value !== undefined) encoded[name] = encode(value, fields[name], key);
  }
  return encoded;
}

/**
 * @param {any} value
 * @param {string} type
 * @param {string} what
 * @returns {unknown}
 */
function encode(value, type, what) {
  if (type.includes("|") && !/[\]}]$/.test(type)) return encode(value, choose(value, type.split("|")), what);
  if (type === "NewRecord" && !isObject(value)) return { value: encode(value, "bytes", "value") };
  if (value === null || value === undefined) return null;
  // JSON would turn it into null, which means the default.
  if (typeof value === "number" && !Number.isFinite(value)) throw refusal(what, "finite", value);
  if (type === "duration") return seconds(value, what);
  if (type === "content" && (isObject(value) || Array.isArray(value) || types.isMap(value))) return json(value, what);
  if (type === "bytes" || type === "content") return encodeBytes(value, what);
  if (type === "Header[]" && isObject(value)) return encode(value, "bytes{}", what);
  const item = type.slice(0, -2);
  if (type.endsWith("[]")) {
    if (!Array.isArray(value)) throw refusal(what, "an array", value);
    return value.map((each, index) => encode(each, item, `${what}[${index}]`));
  }
  if (type.endsWith("{}")) {
    if (!isObject(value)) throw refusal(what, "a plain object", value);
    return mapValues(value, (each, key) => {
      const isText = item === "string" && ["number", "bigint", "boolean"].includes(typeof each);
      return isText ? String(each) : encode(each, item, key);
    });
  }
  if (type in STRUCTS) {
    const { isArray, fields } = STRUCTS[type];
    const encoded = encodeFields(value, fields, what);
    return isArray ? Object.keys(fields).map((name) => encoded[name]) : encoded;
  }
  if (typeof value === "function" || typeof value === "symbol") throw refusal(what, "data", value);
  return typeof value === "bigint" ? Number(value) : value;
}

/**
 * Return the struct whose first field the value has, or else the first struct.
 * @param {any} value
 * @param {string[]} structs
 */
function choose(value, structs) {
  const fits = (/** @type {string} */ name) => camelCase(Object.keys(STRUCTS[name].fields)[0]) in value;
  return (isObject(value) && structs.find(fits)) || structs[0];
}

/**
 * @param {unknown} duration
 * @param {string} what
 */
function seconds(duration, what) {
  if (typeof duration === "number") return duration / 1000;
  const match = typeof duration === "string" && DURATION.exec(duration);
  if (!match) throw refusal(what, 'milliseconds, or a duration such as "500ms" or "1h30m"', duration);
  return Object.values(MILLISECONDS).reduce((sum, unit, index) => sum + Number(match[index + 1] ?? 0) * unit, 0) / 1000;
}

/**
 * @param {unknown} value
 * @param {string} what
 */
function encodeBytes(value, what) {
  if (typeof value === "string") return value;
  if (!types.isUint8Array(value)) throw refusal(what, "a string, a Buffer or null", value);
  return { base64: Buffer.from(value).toString("base64") };
}

/**
 * Return the JSON of a record's key or value.
 * @param {object} object
 * @param {string} what
 */
function json(object, what) {
  /** @this {any} @param {string} key @param {any} value what `toJSON` has made of `this[key]` */
  function exact(key, value) {
    if (typeof value === "bigint") return /** @type {any} */ (JSON).rawJSON(String(value));
    if (types.isMap(value)) return Object.fromEntries(value);
    if (types.isSet(value)) return [...value];
    const isLost = typeof value === "number" ? !Number.isFinite(value) : ArrayBuffer.isView(this[key]);
    if (isLost) throw refusal(`'${key}' in ${what}`, "something that JSON can express", this[key]);
    return value;
  }
  return JSON.stringify(object, exact);
}

/**
 * Convert a result. It is copied throughout, because under Jest another test file may have parsed
 * it, whose Object and Array are not this one's.
 * @param {any} value
 * @param {string} type
 * @returns {any}
 */
function decode(value, type) {
  if (value === null || value === undefined) return value;
  if (type === "duration") return value * 1000;
  // A large number arrives as a string, which only a field of any type can keep.
  if (type === "int64" || type === "number") return Number(value);
  if (type === "bytes") return typeof value === "string" ? Buffer.from(value) : Buffer.from(value.base64, "base64");
  if (type in STRUCTS) {
    const { isArray, fields } = STRUCTS[type];
    const entries = Object.entries(fields).map(([name, each], index) => [
      camelCase(name),
      decode(value[isArray ? index : name], each),
    ]);
    return Object.fromEntries(entries.filter(([, each]) => each !== undefined));
  }
  if (typeof value !== "object") return value;
  const item = type.replace(/(\[\]|\{\})$/, "");
  if (Array.isArray(value)) return Array.from(value, (each) => decode(each, item));
  return mapValues(value, (each) => decode(each, item));
}

/**
 * @param {object} object
 * @param {(value: any, key: string) => unknown} convert
 */
function mapValues(object, convert) {
  return Object.fromEntries(Object.entries(object).map(([key, value]) => [key, convert(value, key)]));
}

/** @param {unknown} value */
function isObject(value) {
  return Object.prototype.toString.call(value) === "[object Object]";
}

/**
 * @param {string} what
 * @param {string} expected
 * @param {unknown} value
 */
function refusal(what, expected, value) {
  return new InvalidArgument(`${what} must be ${expected}, not ${inspect(value).slice(0, 100)}.`);
}

module.exports = { camelCase, decode, encode, encodeFields };
