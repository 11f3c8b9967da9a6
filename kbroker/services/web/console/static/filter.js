// The filter of records: text and conditions. In the URL, the second condition is field2, operator2 and operand2.

import { h } from "./dom.js";
import { VERBATIM, input, search, select } from "./forms.js";
import { button } from "./widgets.js";

const CONDITIONS_MAX = 10;
const SUFFIXES = Array.from({ length: CONDITIONS_MAX }, (_, index) => (index ? String(index + 1) : ""));
const NEW_FIELDS = { Field: "", Key: "key", Header: "header:" };

const suffixesIn = (query) => SUFFIXES.filter((each) => query[`field${each}`] || query[`operand${each}`]);
const conditionIn = (query, suffix) =>
  [query[`field${suffix}`] ?? "", query[`operator${suffix}`] ?? "equals", query[`operand${suffix}`] ?? ""];

/** Return the field, operator and operand of each condition, in one list. */
export const conditions = (query) => suffixesIn(query).flatMap((each) => conditionIn(query, each));

export function recordFilter(query, operators) {
  const used = suffixesIn(query);
  const free = SUFFIXES.filter((each) => !used.includes(each));
  function add(field) {
    const row = conditionRow(free.shift(), [field, "equals", ""], operators);
    element.append(row);
    adders.hidden = free.length === 0;
    const next = row.querySelector(field === "key" ? "[name^=operand]" : "input");
    next.focus();
    next.selectionStart = next.value.length;
  }
  const adders = h("div", { class: "adders", hidden: free.length === 0 },
    h("small", {}, "Add a condition:"),
    Object.entries(NEW_FIELDS).map(([title, field]) => button(title, () => add(field))));
  const element = h("div", { class: "card filter" },
    h("div", { class: "line" }, search(query.search, "Text in key, value or headers", VERBATIM), adders),
    used.map((each) => conditionRow(each, conditionIn(query, each), operators)));
  return element;
}

function conditionRow(suffix, [field, operator, operand], operators) {
  function remove({ target }) {
    // Empty values take the parameters out of the URL.
    for (const each of row.querySelectorAll("[name]")) each.value = "";
    target.form.requestSubmit();
  }
  const row = h("div", { class: "line condition" },
    h("small", {}, "and"),
    input("Field", `field${suffix}`, { value: field, placeholder: "customer.id, or value" }),
    select("Comparison", `operator${suffix}`, operators, operator),
    input("Compared with", `operand${suffix}`, { value: operand, placeholder: "Text, number, time or JSON", ...VERBATIM }),
    button("Remove", remove));
  return row;
}
