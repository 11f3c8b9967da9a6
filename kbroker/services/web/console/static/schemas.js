// The subjects of a schema registry, their versions and differences, and new versions.

import { call } from "./api.js";
import { h, show } from "./dom.js";
import { count, json, visible } from "./format.js";
import { dialog, done, filters, input, lines, numberInput, search, select, valuesOf } from "./forms.js";
import { here, href, numeric } from "./route.js";
import { badge, button, empty, facts, heading, link, live, numberColumn, pager, problem, table, writeButton, writeHint } from "./widgets.js";

const TYPES = ["AVRO", "PROTOBUF", "JSON"];
const LEVELS = ["BACKWARD", "FORWARD", "FULL"].flatMap((each) => [each, `${each}_TRANSITIVE`]).concat("NONE");
const LATEST = -1; // as a version
const VERDICTS = { compatible: "Compatible.", incompatible: "Not compatible.", invalid: "The schema is invalid." };
const TONES = { "+": "added", "-": "removed", "@": "muted" };
const REFERENCES = [
  ["Name", (each) => each.name, "mono wrap"],
  ["Subject", ({ subject, version }) => link("schema", { subject, version }, subject), "wrap"],
  numberColumn("Version", "version"),
];

const METADATA = [
  ["Kind", (each) => each.kind],
  ["Name or field", (each) => each.name, "mono wrap double"],
  ["Value", (each) => each.value ?? h("i", { class: "muted" }, "sensitive, not shown"), "wrap"],
];
const RULES = [
  ["Rule", (each) => [visible(each.name), " ", each.disabled && badge("disabled", "warning"), each.doc && h("small", { class: "note" }, each.doc)], "wrap"],
  ["Phase", (each) => each.phase],
  ["Kind", (each) => each.kind],
  ["Mode", (each) => each.mode],
  ["Type", (each) => each.type],
  ["Definition", ruleDefinition, "mono wrap"],
];
// Why a mode does not take a schema from the console.
const READ_ONLY = "so neither schemas nor the compatibility level can be changed";
const CLOSED_MODES = { READONLY: READ_ONLY, READONLY_OVERRIDE: READ_ONLY, IMPORT: "so a new schema needs an id, which only the REST API takes" };

const inherited = (text) => [text, h("small", {}, " (default)")];
const levelText = (own, otherwise) => own ?? inherited(otherwise);
const isClosed = (mode) => Object.hasOwn(CLOSED_MODES, mode);
const modeNotice = (what, mode) => isClosed(mode) && problem(`${what} is in the mode ${mode}, ${CLOSED_MODES[mode]}.`, "warning");

function ruleDefinition({ expr, tags, params, onSuccess, onFailure }) {
  const settings = { tags: tags?.join(", "), ...params, "on success": onSuccess, "on failure": onFailure };
  const line = ([name, value]) => h("div", {}, h("span", { class: "muted" }, `${name}: `), value);
  return [expr && h("div", {}, expr), Object.entries(settings).filter(([, value]) => value).map(line)];
}

/** A section whose body scrolls if it is long, until the reader asks for all of it. */
function scrolling(title, body, ...above) {
  const box = h("div", { class: "scrolling", tabindex: 0 }, body);
  const expand = button("Show all", () => show(expand, box.classList.toggle("whole") ? "Show less" : "Show all"), { class: "link", hidden: true });
  const isLong = () => box.classList.contains("whole") || box.scrollHeight > box.clientHeight;
  new ResizeObserver(() => (expand.hidden = !isLong())).observe(box);
  return h("section", {}, h("div", { class: "titled" }, h("h2", {}, title), expand), above, box);
}

export function schemasPage({ signal, query }) {
  const columns = ({ default_level }) => [
    ["Subject", ({ subject }) => link("schema", { subject }, subject), "wrap"],
    ["Type", (each) => each.type],
    ["Compatibility", (each) => levelText(each.level, default_level), "double"],
    numberColumn("Latest version", "version"),
    ["Schema id", (each) => each.id, "number"],
  ];
  const none = query.search
    ? empty("No subject matches", "Change or clear the filter.")
    : empty("There are no schemas yet", writeHint("Register one here, or produce with a serializer that does."));
  const add = writeButton("Register schema", () => register(), { class: "primary", hidden: true });
  async function load() {
    const found = await call("schemas", { search: query.search, page: numeric(query.page) });
    add.hidden = isClosed(found.mode);
    return found;
  }
  return [
    heading("Schemas", add),
    filters(search(query.search, "Part of a subject")),
    live(signal, load, (found) => [modeNotice("The registry", found.mode), table(columns(found), found.rows, none), pager(found)]),
  ];
}

export function schemaPage({ signal, query: { subject = "", version, against } }) {
  let shown = {};
  const configure = writeButton("Set compatibility", () => setLevel(subject, shown), { hidden: true });
  const add = writeButton("New version", () => register(subject, shown), { class: "primary", hidden: true });
  async function load() {
    shown = await call("schemas.describe", { subject, version: numeric(version), against: numeric(against) });
    add.hidden = isClosed(shown.mode);
    configure.hidden = CLOSED_MODES[shown.mode] === READ_ONLY;
    return shown;
  }
  return [heading(subject, configure, add), live(signal, load, describe)];
}

function describe(found) {
  const choices = (label, versions, chosen, changes) => h("nav", { class: "tabs versions", "aria-label": label },
    h("span", { class: "muted" }, label),
    versions.map((each) => h("a", { href: here(changes(each)), "aria-current": each === chosen && "page" }, each)));
  const others = found.versions.filter((each) => each !== found.version);
  const line = (text) => h("div", { class: TONES[text[0]] }, text);
  const listed = (title, columns, rows) => rows.length > 0 && scrolling(title, table(columns, rows));
  const schema = json(found.text, true);
  const differences = found.differences && h("pre", { class: "card" }, found.differences.length > 0 ? found.differences.map(line) : "None");
  return [
    modeNotice("This subject", found.mode),
    choices("Version", found.versions, found.version, (version) => ({ version, against: null })),
    facts({
      Type: found.type,
      "Schema id": found.id,
      Compatibility: levelText(found.level, found.default_level),
      ...(found.mode && { Mode: found.has_own_mode ? found.mode : inherited(found.mode) }),
    }),
    listed("References", REFERENCES, found.references),
    scrolling(["Schema ", h("small", {}, count(found.text.trimEnd().split("\n").length, "line"))], h("pre", { class: "card" }, schema)),
    listed("Metadata", METADATA, found.metadata),
    listed("Rules", RULES, found.rules),
    others.length > 0 && scrolling("Differences", differences,
      choices("From version", others, found.against, (against) => ({ version: found.version, against }))),
  ];
}

/** Return the rows in which references are edited, and a function that reads them from the form's values. */
function referenceFields(references) {
  const rows = h("div", { class: "references" });
  let added = 0;
  function add({ name, subject, version }) {
    const id = added++;
    function remove() {
      rows.dispatchEvent(new Event("input", { bubbles: true })); // a verdict no longer holds
      row.remove();
      adder.focus();
    }
    const row = h("div", { "data-id": id },
      input("Reference", `name${id}`, { value: name, placeholder: "Type, import or $ref", required: true }),
      input("Its subject", `subject${id}`, { value: subject, required: true }),
      numberInput("Its version", `version${id}`, { value: version, min: 1, placeholder: "latest" }),
      button("Remove", remove, { "aria-label": "Remove reference" }));
    rows.append(row);
    return row;
  }
  const adder = button("Add reference", () => add({}).querySelector("input").focus());
  references.forEach(add);
  const read = (values) => [...rows.children].map(({ dataset: { id } }) =>
    ({ name: values[`name${id}`], subject: values[`subject${id}`], version: values[`version${id}`] ?? LATEST }));
  return { rows, adder, read };
}

function register(subject, { type, text = "", references = [] } = {}) {
  const verdict = h("div", { role: "status" });
  const schema = lines("Schema", "schema", { rows: 10, required: true });
  schema.querySelector("textarea").value = text;
  const { rows, adder, read } = referenceFields(references);
  const request = ({ subject, schema, schemaType, ...others }) => ({ subject, draft: { schema, schemaType, references: read(others) } });
  async function check({ target: { form } }) {
    if (!form.reportValidity()) return;
    const result = h("div"); // new input removes it, even before the response
    show(verdict, result);
    try {
      const { result: name, reasons } = await call("schemas.check", request(valuesOf(form)));
      show(result, problem([VERDICTS[name], reasons.map((each) => h("div", {}, each))], name === "compatible" ? "good" : "bad"));
    } catch (error) {
      show(result, problem(error.message));
    }
  }
  const fields = [
    h("div", { class: "columns" },
      input("Subject", "subject", { value: subject, placeholder: "orders-value", required: true }),
      select("Type", "schemaType", TYPES, type)),
    schema,
    rows,
    h("header", {}, adder, button("Check compatibility", check)),
    verdict,
  ];
  async function action(values) {
    const { id, version, is_new, latest } = await call("schemas.register", request(values));
    if (!is_new) throw new Error(`Nothing has changed: this is version ${version}. The latest is still version ${latest}.`);
    done(`Registered version ${version}, with the schema id ${id}.`, href("schema", { subject: values.subject }));
  }
  const form = dialog(subject ? "New version" : "Register schema", fields, { verb: "Register", action });
  form.addEventListener("input", () => show(verdict));
}

function setLevel(subject, { level: own, default_level }) {
  const standard = `The default (${default_level})`;
  async function action({ level }) {
    const isDefault = level === standard;
    await call("schemas.level", { subject, level: isDefault ? null : level });
    done(`Set the compatibility of ${subject} to ${isDefault ? "the default" : level}.`);
  }
  dialog("Set compatibility", select("Level", "level", [standard, ...LEVELS], own ?? standard), { verb: "Save", action });
}
