// Fields, filter bars, dialogs and the message after an action.

import { h, show } from "./dom.js";
import { time } from "./format.js";
import { go, here, numeric } from "./route.js";
import { button, problem } from "./widgets.js";

const TOAST_MS = 5000;

/** The attributes of a field whose text is data, and so is not trimmed. */
export const VERBATIM = { "data-verbatim": true };

const labelled = (label, control) => h("label", {}, h("span", {}, label), control);
export const valuesOf = (form) =>
  Object.fromEntries([...form.querySelectorAll("[name]")].map((each) => [each.name, valueOf(each)]));

function valueOf(control) {
  if (control.type === "checkbox") return control.checked;
  if (control.type === "number") return numeric(control.value);
  if (control.type === "datetime-local") return control.value ? new Date(control.value).getTime() : null;
  // Spaces around a typed name are a slip. A name that the form was opened with may really have them.
  const isTyped = control.matches("input:not([type=password], [data-verbatim])") && control.value !== control.defaultValue;
  return isTyped ? control.value.trim() : control.value;
}

export function setValues(form, values) {
  for (const each of form.querySelectorAll("[name]")) each[each.type === "checkbox" ? "checked" : "value"] = values[each.name] ?? "";
}

export const input = (label, name, more = {}) =>
  labelled(label, h("input", { name, autocomplete: "off", spellcheck: "false", ...more }));
export const numberInput = (label, name, more = {}) => input(label, name, { type: "number", min: 0, ...more });
export const search = (value, placeholder, more = {}) => input("Filter", "search", { type: "search", value, placeholder, ...more });
export const lines = (label, name, more = {}) => labelled(label, h("textarea", { name, spellcheck: "false", ...more }));
export const checkbox = (label, name, checked) =>
  h("label", { class: "check" }, h("input", { type: "checkbox", name, checked: Boolean(checked) }), label);

export function select(label, name, choices, chosen) {
  const options = choices.map((value) => h("option", { value, selected: value === chosen }, value));
  return labelled(label, h("select", { name, "aria-label": label }, options));
}

/** A text field that suggests `choices`. */
export function suggesting(label, name, choices, more = {}) {
  const list = h("datalist", { id: `${name}-choices` }, choices.map((value) => h("option", { value })));
  return [input(label, name, { list: list.id, ...more }), list];
}

/** A choice of `choices`, "offset" and "time". The last two get a field, named "at". */
export function position(label, name, choices, chosen, at) {
  const choice = select(label, name, [...choices, "offset", "time"], chosen);
  const slot = h("div", { class: "slot" });
  function showField(kind, value) {
    const local = time(value ?? Date.now() - 3_600_000).replace(" ", "T").slice(0, 19);
    if (kind === "offset") show(slot, numberInput("Offset", "at", { value: value ?? 0, required: true }));
    else if (kind === "time") show(slot, input("Time", "at", { type: "datetime-local", step: 1, value: local, required: true }));
    else show(slot);
  }
  choice.addEventListener("change", (event) => showField(event.target.value));
  showField(chosen, at);
  return [choice, slot];
}

/** A form whose fields are the parameters of the page's URL. */
export function filters(...fields) {
  function onsubmit(event) {
    event.preventDefault();
    go(here({ page: null, at: null, ...valuesOf(event.target) }));
  }
  const onchange = ({ target }) => target.matches("select:not([name^=operator]), [type=checkbox]") && target.form.requestSubmit();
  return h("form", { class: "filters", onsubmit, onchange }, fields, h("button", {}, "Apply"));
}

export function toast(text, tone = "good") {
  const message = h("p", { class: `notice ${tone}` }, text);
  show(document.getElementById("toast"), message);
  setTimeout(() => message.remove(), TOAST_MS);
}

/** Report an action and show its effect. */
export function done(text, link) {
  toast(text);
  go(link);
}

/** Open a modal dialog, and return its form. With `action`, it stays open if the action fails. */
export function dialog(title, body, { verb, action, isDestructive = false } = {}) {
  const error = h("div");
  const submit = action && h("button", { class: isDestructive ? "primary danger" : "primary" }, verb);
  const cancel = button(action ? "Cancel" : "Close", () => element.close(), { autofocus: isDestructive });
  async function onsubmit(event) {
    event.preventDefault();
    submit.disabled = true;
    show(error);
    try {
      await action(valuesOf(event.target));
      element.close();
    } catch (failure) {
      if (element.open) show(error, problem(failure.message));
      else toast(failure.message, "bad");
      submit.disabled = false;
    }
  }
  // The second click of a double click must not answer the question that the first has opened.
  function ignoreRepeatedClick(event) {
    if (event.detail < 2 || !event.target.closest("button")) return;
    event.preventDefault();
    event.stopPropagation();
  }
  const form = h("form", { onsubmit, oninput: () => show(error) }, h("h2", {}, title), body, error, h("footer", {}, cancel, submit));
  const element = h("dialog", { "aria-label": title.textContent ?? title, onclose: () => element.remove() }, form);
  element.addEventListener("click", ignoreRepeatedClick, { capture: true });
  document.body.append(element);
  element.showModal();
  return form;
}

/** Ask before an action that cannot be undone. Cancel has the focus. */
export const askFirst = (title, body, verb, action) => dialog(title, body, { verb, action, isDestructive: true });
