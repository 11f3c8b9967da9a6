// What --check adds: the mistakes of clients.

import { call } from "./api.js";
import { h } from "./dom.js";
import { checkbox, filters } from "./forms.js";
import { badge, empty, heading, live, numberColumn, problem, table } from "./widgets.js";

const TONES = { error: "bad", warning: "warning", note: "" };

export function findingsPage({ signal, query: { running } }) {
  const line = (label, text, kind) => h("div", {}, h("span", { class: "muted" }, `${label}: `), h("span", { class: kind }, text));
  const columns = [
    ["Level", (each) => badge(each.level, TONES[each.level])],
    ["Rule", (each) => each.rule, "mono"],
    ["Finding", (each) => [
      h("div", {}, h("strong", {}, each.message)),
      h("div", {}, each.cause),
      line("Fix", each.fix),
      each.provoked_by.map((command) => line("Provoked by", command, "mono")),
    ], "wrap"],
    numberColumn("Times", "count"),
  ];
  const none = empty("No findings", "Mistakes by which clients lose, repeat or reorder records appear here.");
  return [
    heading("Findings"),
    filters(checkbox("Hide what running clients may yet put right", "running", running)),
    live(signal, () => call("findings", { running: Boolean(running) }), ({ findings, unchecked, seen: { clients, ...traffic }, summary }) => [
      Object.values(traffic).some(Boolean) ? h("p", { class: "muted" }, summary) : problem(summary, "warning"),
      unchecked.map((each) => problem(`Not checked: ${each}`, "warning")),
      table(columns, findings, none),
    ]),
  ];
}
