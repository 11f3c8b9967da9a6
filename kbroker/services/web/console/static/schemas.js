// The subjects of a schema registry, their versions and differences, and new versions.

import { call } from "./api.js";
import { h, show } from "./dom.js";
import { json } from "./format.js";
import { dialog, done, filters, input, lines, search, select } from "./forms.js";
import { here, href, numeric } from "./route.js";
import { button, empty, facts, heading, link, live, numberColumn, pager, problem, section, table } from "./widgets.js";

const TYPES = ["AVRO", "PROTOBUF", "JSON"];
const LEVELS = ["BACKWARD", "FORWARD", "FULL"].flatMap((each) => [each, `${each}_TRANSITIVE`]).concat("NONE");
const TONES = { "+": "added", "-": "removed", "@": "muted" };
const REFERENCES = [
  ["Name", (each) => each.name, "mono wrap"],
  ["Subject", ({ subject, version }) => link("schema", { subject, version }, subject), "wrap"],
  numberColumn("Version", "version"),
];

const levelText = (own, inherited) => own ?? [inherited, h("small", {}, " (default)")];

export function schemasPage({ signal, query }) {
  const columns = ({ default_level }) => [
    ["Subject", ({ subject }) => link("schema", { subject }, subject), "wrap"],
    ["Type", (each) => each.type],
    ["Compatibility", (each) => levelText(each.level, default_level)],
    numberColumn("Latest version", "version"),
    ["Schema id", (each) => each.id, "number"],
  ];
  const none = query.search
    ? empty("No subject matches", "Change or clear the filter.")
    : empty("There are no schemas yet", "Register one here, or produce with a serializer that does.");
  const load = () => call("schemas", { search: query.search, page: numeric(query.page) });
  return [
    heading("Schemas", button("Register schema", () => register(), { class: "primary" })),
    filters(search(query.search, "Part of a subject")),
    live(signal, load, (found) => [table(columns(found), found.rows, none), pager(found)]),
  ];
}

export function schemaPage({ signal, query: { subject = "", version, against } }) {
  let shown = {};
  const load = async () => (shown = await call("schemas.describe", { subject, version: numeric(version), against: numeric(against) }));
  return [
    heading(subject,
      button("Set compatibility", () => setLevel(subject, shown.level ?? shown.default_level)),
      button("New version", () => register(subject, shown), { class: "primary" })),
    live(signal, load, describe),
  ];
}

function describe(found) {
  const choices = (label, versions, chosen, changes) => h("nav", { class: "tabs versions", "aria-label": label },
    h("span", { class: "muted" }, label),
    versions.map((each) => h("a", { href: here(changes(each)), "aria-current": each === chosen && "page" }, each)));
  const others = found.versions.filter((each) => each !== found.version);
  const line = (text) => h("div", { class: TONES[text[0]] }, text);
  return [
    choices("Version", found.versions, found.version, (version) => ({ version, against: null })),
    facts({ Type: found.type, "Schema id": found.id, Compatibility: levelText(found.level, found.default_level) }),
    others.length > 0 && section("Differences",
      choices("From version", others, found.against, (against) => ({ version: found.version, against })),
      found.differences && h("pre", { class: "card" }, found.differences.length > 0 ? found.differences.map(line) : "None")),
    section("Schema", h("pre", { class: "card" }, json(found.text, true))),
    found.references.length > 0 && section("References", table(REFERENCES, found.references)),
  ];
}

function register(subject, { type, text = "", references = [] } = {}) {
  const verdict = h("div", { role: "status" });
  const schema = lines("Schema", "schema", { rows: 10, required: true, oninput: () => show(verdict) });
  schema.querySelector("textarea").value = text;
  const request = ({ subject, schema, schemaType }) => ({ subject, draft: { schema, schemaType, references } });
  async function check({ target: { form } }) {
    if (!form.reportValidity()) return;
    try {
      const { is_compatible, messages } = await call("schemas.check", request(Object.fromEntries(new FormData(form))));
      show(verdict, is_compatible ? problem("Compatible.", "good") : problem(["Not compatible.", messages.map((each) => h("div", {}, each))]));
    } catch (error) {
      show(verdict, problem(error.message));
    }
  }
  const fields = [
    h("div", { class: "columns" },
      input("Subject", "subject", { value: subject, placeholder: "orders-value", required: true }),
      select("Type", "schemaType", TYPES, type)),
    schema,
    button("Check compatibility", check),
    verdict,
  ];
  async function action(values) {
    const { id } = await call("schemas.register", request(values));
    done(`Registered schema ${id}.`, href("schema", { subject: values.subject }));
  }
  dialog(subject ? "New version" : "Register schema", fields, { verb: "Register", action });
}

function setLevel(subject, current) {
  async function action({ level }) {
    await call("schemas.level", { subject, level });
    done(`Set the compatibility of ${subject} to ${level}.`);
  }
  dialog("Set compatibility", select("Level", "level", LEVELS, current), { verb: "Save", action });
}
