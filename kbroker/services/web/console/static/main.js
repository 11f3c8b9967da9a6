// Shows the page that the URL names, and handles the token, the theme and the keyboard.

import { Unauthorized, call, setToken } from "./api.js";
import { clusterPage, transactionsPage, watchQuorum } from "./cluster.js";
import { clockPage, faultsPage, requestsPage } from "./control.js";
import { h, show } from "./dom.js";
import { findingsPage } from "./findings.js";
import { dialog, input } from "./forms.js";
import { groupPage, groupsPage, readersPage } from "./groups.js";
import { recordPage, recordsPage } from "./records.js";
import { go, href, route } from "./route.js";
import { schemaPage, schemasPage } from "./schemas.js";
import { aclsPage, usersPage } from "./security.js";
import { storyPage } from "./story.js";
import { configsPage, partitionsPage, topicsPage } from "./topics.js";
import { button, empty, heading, link, problem, table } from "./widgets.js";

const THEME_KEY = "kbroker.theme";
// A menu entry leads to the first of its pages.
const MENU = [
  { title: "Test", pages: { story: storyPage }, needs: "has_story" },
  { title: "Cluster", pages: { cluster: clusterPage } },
  {
    title: "Topics",
    pages: {
      topics: topicsPage,
      records: recordsPage,
      record: recordPage,
      partitions: partitionsPage,
      readers: readersPage,
      configs: configsPage,
    },
  },
  { title: "Groups", pages: { groups: groupsPage, group: groupPage } },
  { title: "Transactions", pages: { transactions: transactionsPage } },
  { title: "Schemas", pages: { schemas: schemasPage, schema: schemaPage }, needs: "has_registry" },
  { title: "Security", pages: { acls: aclsPage, users: usersPage } },
  { title: "Requests", pages: { requests: requestsPage }, needs: "has_control" },
  { title: "Faults", pages: { faults: faultsPage }, needs: "has_control" },
  { title: "Clock", pages: { clock: clockPage }, needs: "has_control" },
  { title: "Findings", pages: { findings: findingsPage }, needs: "has_check" },
];
const KEYS = [
  ["1 to 9, 0", "Open a page of the menu"],
  ["/", "Go to the filter"],
  ["j, k", "Go to the next or the previous row"],
  ["Enter", "Open the row, or apply the filter"],
  ["Escape", "Close the dialog, or leave the field"],
  ["t", "Switch between light and dark"],
  ["?", "Show these keys"],
];

const main = document.querySelector("main");
const menu = document.querySelector("aside nav");
let shown = new AbortController();
let about = null;
let quorumNotice = null;

async function showPage() {
  shown.abort();
  const { signal } = (shown = new AbortController());
  if (location.hash.startsWith("#token=")) {
    setToken(location.hash);
    history.replaceState(null, "", href(""));
    about = null;
  }
  try {
    about ??= await call("about");
  } catch (error) {
    show(main, error instanceof Unauthorized ? tokenPage() : [problem(error.message), button("Try again", () => go())]);
    return;
  }
  if (signal.aborted) return;
  if (!route().path) history.replaceState(null, "", href(about.has_story ? "story" : "cluster"));
  const { path, query } = route();
  const entry = MENU.find((each) => Object.hasOwn(each.pages, path));
  const field = main.contains(document.activeElement) && document.activeElement.name;
  for (const each of document.querySelectorAll("dialog")) each.close();
  showMenu(entry);
  document.body.classList.toggle("read-only", about.is_read_only);
  document.getElementById("kept").hidden = !about.is_read_only;
  if (quorumNotice === null) watchQuorum((quorumNotice = h("div")));
  show(main, quorumNotice, (entry?.pages[path] ?? missingPage)({ query, signal, about }));
  ((field && main.querySelector(`[name=${field}]`)) || main).focus();
  document.activeElement.select?.();
  scrollTo(0, 0);
}

function showMenu(current) {
  const item = (entry) =>
    h("a", { href: href(Object.keys(entry.pages)[0]), "aria-current": entry === current && "page" }, entry.title);
  show(menu, MENU.filter((each) => !each.needs || about[each.needs]).map(item));
}

const missingPage = () => [heading("Not found"), empty("There is no such page", link("cluster", {}, "Show the cluster"))];

function tokenPage() {
  function onsubmit(event) {
    event.preventDefault();
    setToken(event.target.elements.token.value);
    go();
  }
  const field = input("URL or token", "token", { type: "password", required: true });
  return [
    heading("The token is missing or wrong"),
    h("p", {}, "Paste the URL that kbroker printed when it started."),
    h("form", { class: "filters", onsubmit }, field, h("button", { class: "primary" }, "Continue")),
  ];
}

function switchTheme() {
  const { dataset } = document.documentElement;
  const isDark = dataset.theme ? dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  dataset.theme = isDark ? "light" : "dark";
  localStorage.setItem(THEME_KEY, dataset.theme);
}

const showKeys = () => dialog("Keyboard", table([["Key", ([key]) => key, "mono"], ["Action", ([, text]) => text]], KEYS));

function focusRow(step) {
  const rows = [...main.querySelectorAll("tbody tr:has(a, button)")];
  rows[rows.indexOf(document.activeElement.closest("tr")) + step]?.querySelector("a, button").focus();
}

const SHORTCUTS = {
  "/": () => main.querySelector("[type=search]")?.focus(),
  j: () => focusRow(1),
  k: () => focusRow(-1),
  t: switchTheme,
  "?": showKeys,
};

function onKey(event) {
  if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector("dialog[open]")) return;
  if (event.target.matches("input:not([type=checkbox]), select, textarea")) {
    if (event.key === "Escape") main.focus();
  } else if (Object.hasOwn(SHORTCUTS, event.key)) {
    event.preventDefault();
    SHORTCUTS[event.key]();
  } else {
    menu.children["1234567890".indexOf(event.key)]?.click();
  }
}

document.documentElement.dataset.theme = localStorage.getItem(THEME_KEY) ?? "";
show(document.querySelector("aside footer"), button("Theme", switchTheme), button("Keys", showKeys));
addEventListener("hashchange", showPage);
addEventListener("keydown", onKey);
showPage();
