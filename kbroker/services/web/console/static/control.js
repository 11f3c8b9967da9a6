// What --control adds: requests, fault rules, the clock, and stopping nodes.

import { call } from "./api.js";
import { h } from "./dom.js";
import { UNITS, duration, json, time, visible } from "./format.js";
import { askFirst, checkbox, dialog, done, filters, input, numberInput, select, suggesting, toast } from "./forms.js";
import { badge, button, commas, empty, facts, heading, live, state, table } from "./widgets.js";

const REQUESTS_MAX = 100;
const WARNINGS = {
  Pause: "It keeps its connections and responds to nothing until it is resumed.",
  Stop: "It hands its partitions to other nodes and shuts down.",
  Kill: "It crashes: its connections break, and other nodes take over its partitions.",
};
const VERBS = { stopped: ["Start"], paused: ["Resume", "Kill"] };
const ENDINGS = {
  respond: {},
  "never respond": { no_response: true },
  "disconnect before the work": { disconnect: "before" },
  "disconnect after the work": { disconnect: "after" },
};

const given = (values) => Object.fromEntries(Object.entries(values).filter(([, value]) => value !== ""));
const report = (error) => toast(error.message, "bad");

async function operate(name, fields, message) {
  await call(`control.${name}`, fields);
  done(message);
}

export function nodeActions(node, state) {
  return (VERBS[state] ?? Object.keys(WARNINGS)).map((verb) => {
    const label = `${verb} node ${node}`;
    const act = () => operate(verb.toLowerCase(), { node }, `${label}: done.`);
    const onclick = () => (WARNINGS[verb] ? askFirst(`${label}?`, WARNINGS[verb], verb, act) : act().catch(report));
    return button(verb, onclick, { "aria-label": label, class: verb === "Kill" && "danger" });
  });
}

export function requestsPage({ signal, about, query: { api, topic, group, client_id, failed } }) {
  const open = ({ api, body }) => dialog(api, h("pre", { class: "card" }, json(JSON.stringify(body), true)));
  const columns = [
    ["Time", (each) => time(each.time * 1000), "muted"],
    ["Node", (each) => each.node],
    ["Request", (each) => button(`${each.api} v${each.version}`, () => open(each), { class: "link" })],
    ["Client id", (each) => each.client_id, "wrap"],
    ["Groups and topics", (each) => commas([...each.groups, ...each.topics]), "wrap"],
    ["Outcome", (each) => [
      each.errors.length > 0 ? each.errors.map((name) => badge(name, "bad")) : state(each.outcome),
      each.faults.map((id) => badge(`rule ${id}`, "warning")),
    ], "wrap"],
  ];
  const wanted = { api, topic, group, client_id, failed: failed ? true : null, last: REQUESTS_MAX };
  const none = empty("No requests", "Requests of clients that match appear here. The console's own are left out.");
  return [
    heading("Requests"),
    filters(
      suggesting("API", "api", about.choices.api, { value: api, placeholder: "Produce", type: "search" }),
      input("Topic", "topic", { value: topic }),
      input("Group", "group", { value: group }),
      input("Client id", "client_id", { value: client_id }),
      checkbox("Only failed", "failed", failed)),
    live(signal, () => call("control.requests", wanted), ({ requests }) => table(columns, requests.reverse(), none)),
  ];
}

export function faultsPage({ signal, about }) {
  function pairs(rule, ...names) {
    const set = names.filter((name) => rule[name] !== null && rule[name] !== false);
    return set.length > 0 && set.map((name, index) => [index > 0 && " ", `${name}=`, visible(rule[name])]);
  }
  const remove = (rule) => operate("faults.remove", { rule }, `Removed rule ${rule}.`).catch(report);
  const columns = [
    ["Rule", (rule) => rule.id],
    ["Applies to", (rule) => pairs(rule, "api", "node", "topic", "partition", "group", "client_id", "transactional_id") || "all", "mono wrap"],
    ["Effect", (rule) => pairs(rule, "error", "delay", "no_response", "disconnect") || rule.kind, "mono wrap"],
    ["Probability", (rule) => rule.probability, "number"],
    ["Hits", (rule) => [rule.hits, rule.count !== null && ` of ${rule.count}`], "number"],
    ["Actions", ({ id }) => button("Remove", () => remove(id), { "aria-label": `Remove rule ${id}` }), "number"],
  ];
  const none = empty("No fault rule is active", "Add one to see how your clients handle errors, delays and lost responses.");
  return [
    heading("Faults", button("Add node fault", addNodeFault), button("Add request fault", () => addRule(about.choices), { class: "primary" })),
    live(signal, () => call("control.faults.list"), ({ rules }) => table(columns, rules, none)),
  ];
}

function addRule(choices) {
  const all = { placeholder: "all" };
  const fields = h("div", { class: "columns" },
    suggesting("API", "api", choices.api, { placeholder: "all, or one such as Produce" }),
    numberInput("Node", "node", all),
    input("Topic", "topic", all),
    numberInput("Partition", "partition", all),
    input("Group", "group", all),
    input("Client id", "client_id", all),
    input("Transactional id", "transactional_id", all),
    suggesting("Error", "error", choices.error, { placeholder: "such as NOT_ENOUGH_REPLICAS" }),
    numberInput("Delay in seconds", "delay", { step: "any" }),
    select("Then", "ending", Object.keys(ENDINGS)),
    numberInput("Hits", "count", { min: 1, placeholder: "unlimited" }),
    numberInput("Probability", "probability", { max: 1, step: "any", placeholder: "1" }));
  const action = ({ ending, ...rule }) => operate("faults.add", { ...given(rule), ...ENDINGS[ending] }, "Added the rule.");
  dialog("Add request fault", fields, { verb: "Add", action });
}

function addNodeFault() {
  const fields = [
    select("Fault", "kind", ["refuse connections", "fill disk", "isolate"]),
    numberInput("Node", "node", { placeholder: "all" }),
  ];
  const action = ({ kind, node }) => operate(`faults.${kind.replace(" ", "_")}`, { node }, "Added the rule.");
  dialog("Add node fault", fields, { verb: "Add", action });
}

export function clockPage({ signal }) {
  const fields = () => [
    "Records, offsets and sessions that expire in this time are deleted. This cannot be undone.",
    numberInput("Amount", "amount", { value: 1, step: "any", required: true }),
    select("Unit", "unit", Object.keys(UNITS), "hours"),
  ];
  const advance = ({ amount, unit }) => operate("clock.advance", { seconds: amount * UNITS[unit] }, "Advanced the clock.");
  const ask = () => askFirst("Advance the clock?", fields(), "Advance", advance);
  return [
    heading("Clock", button("Advance the clock", ask, { class: "primary" })),
    live(signal, () => call("control.status"), ({ advanced }) => facts({ "Advanced by": duration(advanced) })),
    h("p", { class: "muted" }, "Advancing the clock runs retention and expires sessions, offsets and transactions at once."),
  ];
}
