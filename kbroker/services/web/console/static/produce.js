// The form that produces a new record, or a stored one again.

import { call } from "./api.js";
import { h, show } from "./dom.js";
import { VERBATIM, checkbox, dialog, done, input, lines, numberInput, select, setValues, valuesOf } from "./forms.js";
import { problem } from "./widgets.js";

const WITH_SCHEMA = "JSON with a schema";
const BY_KEY = "By key, as in Java";
const PARTS = { key: "Key", value: "Value" };
const REMEMBERED_MAX = 20; // topics
const remembered = new Map();

/** Open the form with the last input for this topic, or else with the topic's subjects. */
export async function produce(topic) {
  const registry = await registryFor(topic);
  const memory = JSON.stringify([topic, registry?.subjects]); // a new subject is the default again
  const defaults = Object.keys(PARTS).flatMap((part) => [
    [`${part}_encoding`, registry?.subjects[part] ? WITH_SCHEMA : "text"],
    [`${part}_subject`, `${topic}-${part}`],
  ]);
  async function action(values) {
    await send(topic, values);
    done(`Produced a record to ${topic}.`);
  }
  const form = dialog(`Produce to ${topic}`, fields(registry), { verb: "Produce", action });
  setValues(form, remembered.get(memory) ?? Object.fromEntries(defaults));
  showSchemas(form, registry);
  form.addEventListener("input", () => {
    showSchemas(form, registry);
    remember(memory, valuesOf(form));
  });
}

/** Open the form with an exported record. The server copies the parts that are not edited. */
export async function produceAgain(record, report) {
  const topic = remembered.get(record.topic) ?? record.topic;
  let registry = await registryFor(topic);
  const unedited = (values) => ["key", "value", "headers"].filter((part) =>
    Object.keys(values).every((name) => !name.startsWith(part) || values[name] === original[name]));
  async function action(values) {
    await send(values.topic, values, record, unedited(values));
    remember(record.topic, values.topic);
    // Another topic's record does not change this page, which may be the result of a long search.
    (values.topic === record.topic ? done : report)(`Produced a record to ${values.topic}.`);
  }
  const note = h("small", { role: "status" });
  const body = [input("To topic", "topic", { required: true }), fields(registry, record), note];
  const form = dialog("Produce again", body, { verb: "Produce", action });
  setValues(form, { topic, ...storedValues(record) });
  const original = valuesOf(form);
  function update() {
    showSchemas(form, registry);
    const values = valuesOf(form);
    const keepsPartition = values.topic === record.topic && unedited(values).includes("key");
    form.elements.partition.placeholder = keepsPartition ? `${record.partition}, as before` : BY_KEY;
    show(note, `Copied byte for byte: ${unedited(values).join(", ") || "nothing"}.`);
  }
  update();
  form.addEventListener("input", update);
  form.elements.topic.addEventListener("input", async ({ target, target: { value } }) => {
    const found = registry && (await registryFor(value.trim()));
    if (target.value === value) showSchemas(form, (registry = found));
  });
}

function remember(name, value) {
  remembered.delete(name);
  remembered.set(name, value);
  if (remembered.size > REMEMBERED_MAX) remembered.delete(remembered.keys().next().value);
}

/** Return the `subjects` of a topic's key and value, perhaps with an `error`, or null without a registry. */
export async function registryFor(topic) {
  try {
    return (await call("about")).has_registry ? { subjects: await call("schemas.topic", { topic }) } : null;
  } catch (error) {
    return { subjects: {}, error: `Cannot tell whether ${topic} has a schema. ${error.message}` };
  }
}

function fields(registry, record = {}) {
  function encoding(part, ...more) {
    const id = record[`${part}_schema_id`];
    return h("div", { class: "encoding" },
      select(`${PARTS[part]} encoding`, `${part}_encoding`, ["text", "base64", ...(registry ? [WITH_SCHEMA] : [])]),
      h("div", { class: "slot", "data-schema": part },
        input("Subject", `${part}_subject`, { placeholder: id && `Keep schema ${id}` }),
        input("Protobuf message", `${part}_message`, { placeholder: "The first" }),
        record[`${part}_branches`] && input("Branches of unions", `${part}_branches`)),
      more);
  }
  return [
    input("Key", "key", { placeholder: record.key === "" ? "empty" : "null", ...VERBATIM }),
    encoding("key"),
    lines("Value", "value", { rows: 5 }),
    encoding("value", checkbox("Tombstone", "value_is_null")),
    h("div", { class: "slot warnings" }),
    h("div", { class: "encoding" },
      lines("Headers, one per line", "headers", { placeholder: "name=value" }),
      numberInput("Partition", "partition", { placeholder: BY_KEY })),
  ];
}

/** Show the fields of the chosen encodings, and warn of a part that would lack its topic's schema. */
function showSchemas(form, registry) {
  const values = valuesOf(form);
  const warnings = registry?.error ? [registry.error] : [];
  for (const part of Object.keys(PARTS)) {
    const [encoding, subject] = [values[`${part}_encoding`], registry?.subjects[part]];
    form.querySelector(`[data-schema=${part}]`).hidden = encoding !== WITH_SCHEMA;
    if (subject && encoding === "text" && values[part]) warnings.push(`The ${part} will be stored without the schema of ${subject}.`);
  }
  show(form.querySelector(".warnings"), warnings.map((each) => problem(each, "warning")));
}

function storedValues(record) {
  const values = { value_is_null: record.value === null, headers: record.headers.map(headerLine).join("\n") };
  for (const part of Object.keys(PARTS)) {
    values[part] = record[part]?.base64 ?? record[part];
    values[`${part}_encoding`] = record[part]?.base64 ? "base64" : "text";
    if (record[`${part}_schema_id`]) values[`${part}_encoding`] = WITH_SCHEMA;
    values[`${part}_message`] = record[`${part}_message`];
    values[`${part}_branches`] = JSON.stringify(record[`${part}_branches`]);
  }
  return values;
}

/** Write a header as NAME=VALUE, or as in a seed file if that would change it. */
function headerLine([name, value]) {
  const isPlain = /^[^\s=[\p{C}]+$/u.test(name) && typeof value === "string" && !/\p{C}/u.test(value);
  return isPlain ? `${name}=${value}` : JSON.stringify([name, value]);
}

function parseHeader(line) {
  if (line.startsWith('["')) return parseJson(line, "A header");
  const [name, ...value] = line.split("=");
  if (value.length === 0 || !name.trim()) throw new Error(`The header '${line}' is not NAME=VALUE.`);
  return [name.trim(), value.join("=")];
}

function parseJson(text, what) {
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw new Error(`${what} is not JSON: ${cause.message}`, { cause });
  }
}

function send(topic, values, stored = {}, keep = []) {
  if (values.value_is_null && values.value) throw new Error("A tombstone has no value. Clear one of the two.");
  const headers = keep.includes("headers") ? [] : values.headers.split("\n").filter((line) => line.trim());
  const more = { headers: headers.map(parseHeader) };
  const record = Object.keys(PARTS).map((part) => {
    const given = (name) => values[`${part}_${name}`] || null;
    if (keep.includes(part) || (part === "key" ? !values.key : given("is_null"))) return null;
    if (given("encoding") === WITH_SCHEMA) {
      const id = (more[`${part}_schema_id`] = stored[`${part}_schema_id`]);
      more[`${part}_subject`] = given("subject") ?? (id ? null : `${topic}-${part}`);
      more[`${part}_message`] = given("message");
      more[`${part}_branches`] = parseJson(given("branches") ?? "null", "The choice of branches");
    }
    return given("encoding") === "base64" ? { base64: values[part].replace(/\s/g, "") } : values[part];
  });
  const source = { topic: stored.topic, partition: stored.partition, offset: stored.offset };
  return call("records.produce", { topic, record, partition: values.partition, more, source, keep });
}
