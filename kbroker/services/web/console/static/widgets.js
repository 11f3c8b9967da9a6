// The parts that pages are made of.

import { h, show, update } from "./dom.js";
import { UNKNOWN, number, visible } from "./format.js";
import { here, href, route } from "./route.js";

const REFRESH_MS = 2000;
const IDLE_FACTOR = 5; // a slow page waits so many times its loading time, to spare the broker
const GOOD = ["running", "leader", "Stable", "done", "committed", "allow"];
const NEUTRAL = ["voter", "observer", "Empty", "pending"];
const BAD = ["stopped", "fenced", "Dead", "aborted", "deny", "offline", "unreachable"];

export const link = (path, query, text) => h("a", { href: href(path, query) }, visible(text));
export const badge = (text, tone = "") => h("span", { class: `badge ${tone}` }, text);
/** A button that leads to a change, and a hint at such a button. A read-only console hides the class "writes". */
export const writeButton = (text, onclick, more = {}) => button(text, onclick, { ...more, class: `writes ${more.class ?? ""}` });
export const writeHint = (...text) => h("span", { class: "writes" }, text);
export const empty = (title, ...hint) => h("div", { class: "empty" }, h("strong", {}, title), h("p", {}, hint));
export const problem = (text, tone = "bad") => h("p", { class: `notice ${tone}`, role: "alert" }, text);
export const warnings = (result) => (result.warnings ?? []).map((each) => problem(each, "warning"));
export const section = (title, ...body) => h("section", {}, h("h2", {}, title), body);
export const commas = (items) => items.map((each, index) => [index > 0 && ", ", visible(each)]);

/** A button that ignores clicks until the promise that `act` returns, if any, is settled. */
export function button(text, act, more = {}) {
  let isBusy = false;
  async function onclick(event) {
    if (isBusy) return;
    isBusy = true;
    try {
      await act(event);
    } finally {
      isBusy = false;
    }
  }
  return h("button", { type: "button", onclick, ...more }, text);
}

export function state(name) {
  if (NEUTRAL.includes(name)) return badge(name);
  if (GOOD.includes(name)) return badge(name, "good");
  return badge(name, BAD.includes(name) ? "bad" : "warning");
}

export function heading(title, ...actions) {
  document.title = `${title} · kbroker`;
  return h("header", {}, h("h1", {}, visible(title)), actions);
}

/** Links to the pages in `titles`, each with this query. */
export function tabs(label, titles, query = {}) {
  const tab = ([path, title]) => h("a", { href: href(path, query), "aria-current": route().path === path && "page" }, title);
  return h("nav", { class: "tabs", "aria-label": label }, Object.entries(titles).map(tab));
}

export function facts(values) {
  const fact = ([name, value]) => h("div", {}, h("dt", {}, name), h("dd", {}, value));
  return h("dl", {}, Object.entries(values).map(fact));
}

/**
 * Each column is [title, function of the row, class]. A narrow window shows the title in each cell, and
 * three cells on a line. There, a cell of the class "double" counts as two, and one of "wrap" as three.
 */
export const tableRow = (columns, row) =>
  h("tr", {}, columns.map(([title, cell, kind]) => h("td", { class: kind, "data-title": title }, visible(cell(row)) ?? UNKNOWN)));

export function table(columns, rows, ifEmpty) {
  if (rows.length === 0 && ifEmpty) return ifEmpty;
  const titles = columns.map(([title, , kind]) => h("th", { class: kind, scope: "col" }, title));
  const body = h("tbody", {}, rows.map((row) => tableRow(columns, row)));
  return h("div", { class: "card" }, h("table", {}, h("thead", {}, h("tr", {}, titles)), body));
}

export const numberColumn = (title, name) => [title, (row) => number(row[name]), "number"];

export function pager({ page, pages, total }) {
  const to = (target, text) => h("a", { href: here({ page: target }) }, text);
  return pages > 1 && h("p", { class: "pager" },
    `Page ${number(page)} of ${number(pages)}, ${number(total)} rows`,
    page > 1 && [to(1, "First"), to(page - 1, "Previous")],
    page < pages && [to(page + 1, "Next"), to(pages, "Last")]);
}

/** Return a bar, and a function that moves it by a page of a search or an export. */
export function progressBar() {
  const element = h("progress", { "aria-label": "Offsets read" });
  let total = 0;
  function advance({ read, unread }) {
    total += read;
    element.value = unread > 0 ? total / (total + unread) : 1;
  }
  return { element, advance };
}

/** Run `step` now, and again while the page is visible, until `signal` aborts. */
export async function repeat(signal, pauseMs, step) {
  for (let isFirst = true; !signal.aborted; isFirst = false) {
    const began = performance.now();
    if (isFirst || !document.hidden) await step();
    const waitMs = Math.max(pauseMs, Math.min(IDLE_FACTOR * (performance.now() - began), 5000));
    await new Promise((resolve) => setTimeout(resolve, waitMs));
  }
}

/** Return an element that keeps showing `render(await load())`. After an error it is dimmed. */
export function live(signal, load, render) {
  const notices = h("div");
  const body = h("div", {}, h("p", { class: "muted" }, "Loading…"));
  let shown = null;
  repeat(signal, REFRESH_MS, async () => {
    try {
      const result = await load();
      const text = JSON.stringify(result);
      const selection = getSelection();
      const isInUse = body.matches(":active") || (!selection.isCollapsed && body.contains(selection.anchorNode));
      show(notices, warnings(result));
      body.className = "";
      if (text !== shown && !isInUse) {
        update(body, render(result));
        shown = text;
      }
    } catch (error) {
      if (notices.textContent !== error.message) show(notices, problem(error.message));
      if (shown === null) show(body);
      body.className = "stale";
    }
  });
  return h("div", {}, notices, body);
}
