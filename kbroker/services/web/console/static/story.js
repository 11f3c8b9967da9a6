// The first page of `kbroker open`: the failed test's name, its report and its timeline.

import { call } from "./api.js";
import { h, show } from "./dom.js";
import { count, number, time } from "./format.js";
import { badge, button, heading, link, problem, section, table, warnings } from "./widgets.js";

const TONES = { error: "bad", test: "warning", broker: "warning", write: "good", read: "string" };
const seconds = (ms) => (ms / 1000).toFixed(3);

function links({ topic, partition, offset, group }) {
  const records = { topic, partition, start: offset !== null && "offset", at: offset, uncommitted: true };
  return [topic && link("records", records, "records"), group && link("group", { group }, "group")].map((each) => h("div", {}, each));
}

const COLUMNS = [
  ["Seconds", (row) => [seconds(row.first_ms), row.last_ms > row.first_ms && h("small", { class: "note" }, `to ${seconds(row.last_ms)}`)], "number"],
  ["Kind", (row) => badge(row.kind, TONES[row.kind])],
  ["Who", (row) => row.who, "wrap who"],
  ["What", (row) => [
    h("div", { class: row.kind === "error" && "bad" }, row.text, row.times > 1 && h("strong", {}, ` (${number(row.times)} times)`)),
    row.samples.map((each) => h("div", { class: "muted" }, h("code", {}, each))),
  ], "wrap"],
  ["Open", links],
];

/** Show the test's own rows. Buttons add those from before it, and the routine ones. */
function timeline({ rows, start }) {
  const element = h("div", {});
  const zeroMs = rows[start]?.first_ms ?? 0;
  const all = rows.map((row) => ({ ...row, first_ms: row.first_ms - zeroMs, last_ms: row.last_ms - zeroMs }));
  function draw(first, hasRoutine) {
    const chosen = all.slice(first);
    const routine = hasRoutine ? 0 : chosen.filter((row) => row.is_routine).length;
    show(element,
      h("p", {},
        first > 0 && [button(`Show ${count(first, "row")} from before this test`, () => draw(0, hasRoutine)), " "],
        routine > 0 && button(`Show ${count(routine, "row")} of lookups, first fetches and resolved errors`, () => draw(first, true))),
      table(COLUMNS, chosen.filter((row) => hasRoutine || !row.is_routine)));
  }
  draw(start, false);
  return element;
}

const render = (story) => [
  heading(`${story.test || "A test"} failed`, h("span", { class: "muted" }, time(story.time_ms))),
  story.report && section("Report", h("div", { class: "card" }, h("pre", {}, story.report))),
  section("Timeline",
    warnings(story),
    story.rows.length > 0 && timeline(story),
    story.rows.length > 0 && h("p", { class: "muted" }, `Seconds count from ${story.start ? "the start of the test" : "the first request or event"}. `,
      "#1, #2 and so on are the connections of a client id; one client may have several. ",
      "A client may fetch records that its application never gets.")),
];

export function storyPage({ signal }) {
  const page = h("div", { class: "story" }, h("p", { class: "muted" }, "Loading…"));
  call("story").then((story) => signal.aborted || show(page, render(story)), (error) => show(page, problem(error.message)));
  return page;
}
