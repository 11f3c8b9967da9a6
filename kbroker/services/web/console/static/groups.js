// The list of groups, the page of one, its deletion and the reset of its offsets.

import { call } from "./api.js";
import { h } from "./dom.js";
import { UNKNOWN, count, number, visible } from "./format.js";
import { askFirst, dialog, done, filters, input, numberInput, position, search } from "./forms.js";
import { lagPlot, noteLag } from "./plot.js";
import { href, numeric } from "./route.js";
import { topicHeading } from "./topics.js";
import { badge, commas, empty, facts, heading, link, live, numberColumn, pager, problem, section, state, table, writeButton, writeHint } from "./widgets.js";

const ID_END_MIN = 6; // characters of a member id that tell members with one client id apart
const MEMBERS = [
  ["Client id", memberName, "wrap"],
  ["Member id", (each) => each.member_id, "mono wrap"],
  ["Instance id", (each) => each.instance_id, "wrap"],
  ["Host", (each) => each.host],
  ["Partitions", (each) => number(each.partitions.length), "number"],
];
const PLAN = [
  ["Partition", (each) => `${each.topic}-${each.partition}`],
  numberColumn("Current", "committed"),
  numberColumn("New", "new"),
  ["Note", (each) => each.note, "wrap"],
];

const GROUPS = [
  ["Group", (each) => link("group", { group: each.group_id }, each.group_id || '""'), "wrap"],
  ["Type", (each) => each.type || "classic"],
  ["State", (each) => state(each.state), "double"],
  ["Topics", (each) => commas((each.topics ?? []).map((topic) => link("records", { topic }, topic))), "wrap"],
  numberColumn("Members", "member_count"),
  ["Lag", (each) => [number(each.lag), lagNotes(each)], "number double"],
];

const lagNotes = ({ without_commit, out_of_range }) => [
  out_of_range > 0 && h("small", { class: "note bad" }, `${count(out_of_range, "commit")} outside the log`),
  without_commit > 0 && h("small", { class: "note" }, `${count(without_commit, "partition")} without a commit`),
];

function memberName({ client_id, suffix }) {
  return [visible(client_id) || '""', suffix && h("small", {}, ` (${suffix})`)];
}

/** Give members that share a client id a `suffix`: the instance id, or enough of the member id's end. */
function distinguished(members) {
  return [...Map.groupBy(members, (each) => each.client_id).values()].flatMap((alike) => {
    if (alike.length === 1) return alike;
    const longest = Math.max(...alike.map((each) => each.member_id.length));
    let length = ID_END_MIN;
    while (length < longest && new Set(alike.map((each) => each.member_id.slice(-length))).size < alike.length) length++;
    const end = (id) => (id.length > length ? `…${id.slice(-length)}` : id);
    return alike.map((each) => ({ ...each, suffix: each.instance_id ?? end(each.member_id) }));
  });
}

function lag(row) {
  if (row.past_end > 0) return badge(`${number(row.past_end)} past the end`, "bad");
  return [row.before_start > 0 && badge(`${number(row.before_start)} deleted unread`, "bad"), number(row.lag)];
}

export function readersPage({ signal, about, query: { topic, page } }) {
  const none = empty("No group reads this topic", "A group appears when it subscribes to the topic or commits for it.");
  const load = () => call("groups", { topic, page: numeric(page) });
  const columns = GROUPS.filter(([title]) => title !== "Topics");
  return [topicHeading(topic, about), live(signal, load, (found) => [table(columns, found.rows, none), pager(found)])];
}

export function groupsPage({ signal, query }) {
  const none = query.search
    ? empty("No group matches", "Change or clear the filter.")
    : empty("There are no groups yet", "A group appears when a consumer with a group.id subscribes or commits.");
  async function load() {
    const found = await call("groups", { search: query.search, page: numeric(query.page) });
    for (const each of found.rows) noteLag(each.group_id, each.lag);
    return found;
  }
  return [
    heading("Groups"),
    filters(search(query.search, "Part of a name")),
    live(signal, load, (found) => [table(GROUPS, found.rows, none), pager(found)]),
  ];
}

export function groupPage({ signal, query: { group = "", page } }) {
  let topics = [];
  const offer = h("div", { class: "slot", hidden: true },
    writeButton("Delete group", () => remove(group), { class: "danger" }),
    writeButton("Reset offsets", () => reset(group, topics[0])));
  async function load() {
    const found = await call("groups.describe", { group, page: numeric(page) });
    topics = found.topics;
    offer.hidden = found.members.length > 0;
    return { ...found, samples: noteLag(group, found.lag) };
  }
  return [heading(group, offer), live(signal, load, describe)];
}

function describe(group) {
  const members = distinguished(group.members);
  const owners = (row) => members.filter(
    (member) => member.partitions.some(([topic, index]) => topic === row.topic && index === row.partition));
  const unread = ({ topic, partition, committed }) =>
    link("records", { topic, partition, start: "offset", at: committed ?? 0 }, `${topic}-${partition}`);
  const offsets = [
    ["Partition", unread, "wrap"],
    ["Assigned to", (row) => (owners(row).length > 0 ? commas(owners(row).map(memberName)) : null), "wrap"],
    [
      group.type === "share" ? "Start offset" : "Committed offset",
      (row) => (row.committed === null ? badge("none", "warning") : number(row.committed)),
      "number",
    ],
    numberColumn("End offset", "end"),
    ["Lag", lag, "number"],
  ];
  const outside = `This group has ${count(group.out_of_range, "commit")} outside the log. ` +
    "A consumer that starts there goes where auto.offset.reset says, and may skip or repeat records.";
  return [
    group.out_of_range > 0 && problem(outside),
    facts({
      State: state(group.state),
      Type: group.type,
      Lag: [number(group.lag), lagNotes(group)],
      Coordinator: `node ${group.coordinator}`,
      Assignor: group.assignor || UNKNOWN,
    }),
    group.samples.length > 0 && section("Lag", lagPlot(group.samples)),
    section("Members", table(MEMBERS, members, empty("No members", writeHint("Its offsets can be reset now.")))),
    section(["Offsets ", members.length > 0 && h("small", {}, writeHint("can be reset once the group has no members"))],
      table(offsets, group.rows, empty("No offsets", "The group has not committed any.")), pager(group)),
  ];
}

function remove(group) {
  askFirst(`Delete ${group}?`, "Its offsets are deleted too. This cannot be undone.", "Delete", async () => {
    await call("groups.delete", { group });
    done(`Deleted ${group}.`, href("groups"));
  });
}

function reset(group, topic) {
  const fields = [
    input("Topic", "topic", { value: topic, required: true }),
    numberInput("Partition", "partition", { placeholder: "all" }),
    position("Reset to", "to", ["earliest", "latest"]),
  ];
  async function action(values) {
    const { rows } = await call("groups.plan", { group, ...values });
    askFirst(`Reset the offsets of ${group}?`, table(PLAN, rows), "Reset", async () => {
      const offsets = rows.map((each) => [each.partition, each.new]);
      await call("groups.reset", { group, topic: values.topic, offsets });
      done(`Reset the offsets of ${group}.`);
    });
  }
  dialog("Reset offsets", fields, { verb: "Preview", action });
}
