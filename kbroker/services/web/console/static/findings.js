// What --check adds: the mistakes of clients.

import { call } from "./api.js";
import { h } from "./dom.js";
import { checkbox, filters } from "./forms.js";
import { badge, commas, empty, heading, link, live, numberColumn, problem, table } from "./widgets.js";

const TONES = { error: "bad", warning: "warning", note: "" };

function describeRule(rule, rules) {
  if (!Object.hasOwn(rules, rule)) return problem("There is no such rule.");
  return [
    h("p", {}, rules[rule]),
    h("p", { class: "muted" }, "If that is intended, start kbroker with ", h("code", {}, `--allow ${rule}`), ". ",
      h("code", {}, `docs/internals/checker.md#${rule}`), " says exactly when the rule applies."),
  ];
}

function places({ topic, partition, group }) {
  return [
    topic !== null && link("records", { topic, partition }, partition === null ? `topic ${topic}` : `partition ${topic}-${partition}`),
    group !== null && link("group", { group }, `group ${group}`),
  ].filter(Boolean);
}

export function findingsPage({ signal, about, query: { running, rule } }) {
  const line = (label, text, kind) => h("div", {}, h("span", { class: "muted" }, `${label}: `), h("span", { class: kind }, text));
  const columns = [
    ["Level", (each) => badge(each.level, TONES[each.level])],
    ["Rule", (each) => link("findings", { running, rule: each.rule }, each.rule), "mono double"],
    ["Finding", (each) => [
      h("div", {}, h("strong", {}, each.message)),
      h("div", {}, each.cause),
      line("Fix", each.fix),
      places(each).length > 0 && line("Where", commas(places(each))),
      each.provoked_by.map((command) => line("Provoked by", command, "mono")),
    ], "wrap"],
    numberColumn("Times", "count"),
  ];
  const none = empty("No findings", "Mistakes by which clients lose, duplicate or reorder records appear here.");
  return [
    rule ? [heading(`Rule ${rule}`, link("findings", { running }, "All findings")), describeRule(rule, about.rules)] : heading("Findings"),
    filters(checkbox("Hide what running clients may still correct", "running", running)),
    live(signal, () => call("findings", { running: Boolean(running) }), ({ findings, unchecked, seen: { clients, ...traffic }, summary }) => [
      Object.values(traffic).some(Boolean) ? h("p", { class: "muted" }, summary) : problem(summary, "warning"),
      unchecked.map((each) => problem(`Not checked: ${each}`, "warning")),
      table(columns, findings.filter((each) => !rule || each.rule === rule), none),
    ]),
  ];
}
