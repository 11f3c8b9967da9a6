// The list of topics, the partitions and configs of one, and the actions on topics.

import { call } from "./api.js";
import { withAge } from "./cluster.js";
import { h } from "./dom.js";
import { size } from "./format.js";
import { askFirst, checkbox, dialog, done, filters, input, lines, numberInput, search } from "./forms.js";
import { produce } from "./produce.js";
import { href, numeric } from "./route.js";
import { badge, button, commas, empty, heading, link, live, numberColumn, pager, problem, table, tabs, writeButton, writeHint } from "./widgets.js";

const TABS = { records: "Records", partitions: "Partitions", readers: "Groups", configs: "Configs" };
const GROUPS_SHOWN = 3;
const SIZE = ["Size", (each) => size(each.size), "number"];

function health({ name, offline, under_replicated }, isOld) {
  if (isOld) return badge("unknown", "warning");
  if (!offline && !under_replicated) return badge("in sync", "good");
  const text = offline ? badge(`${offline} offline`, "bad") : badge(`${under_replicated} under-replicated`, "warning");
  return link("partitions", { topic: name }, text);
}

function groupLinks({ name, groups }) {
  if (!groups?.length) return null;
  const links = groups.slice(0, GROUPS_SHOWN).map((group) => link("group", { group }, group || '""'));
  const more = groups.length - links.length;
  return commas(more > 0 ? [...links, link("readers", { topic: name }, `${more} more`)] : links);
}

/** Return what is lost with the records of an internal topic, or undefined for another topic. */
const lossOf = (topic, { losses }) => (Object.hasOwn(losses, topic) ? losses[topic] : undefined);
const lossNotice = (loss) => loss && problem(`This is an internal topic. ${loss}`);

export function topicsPage({ signal, query, about }) {
  const columns = ({ is_old }) => [
    ["Topic", ({ name }) => [link("records", { topic: name }, name), lossOf(name, about) && [" ", badge("internal")]], "wrap"],
    ["Health", (each) => health(each, is_old), "double"],
    ["Groups", groupLinks, "wrap"],
    numberColumn("Partitions", "partitions"),
    numberColumn("Replicas", "replicas"),
    numberColumn("Records", "records"),
    SIZE,
  ];
  const none = query.search
    ? empty("No topic matches", "Change or clear the filter.")
    : empty("There are no topics yet", writeHint("Create one here, or with ", h("code", {}, "kbroker topics create orders"), "."));
  const wanted = { search: query.search, internal: Boolean(query.internal), page: numeric(query.page) };
  return [
    heading("Topics", writeButton("Create topic", create, { class: "primary" })),
    filters(search(query.search, "Part of a name"), checkbox("Internal topics", "internal", query.internal)),
    live(signal, () => withAge(call("topics", wanted)), (found) => [table(columns(found), found.rows, none), pager(found)]),
  ];
}

export function topicHeading(topic, about) {
  const loss = lossOf(topic, about);
  return [
    heading(topic,
      loss && badge("internal"),
      writeButton("Empty topic", () => removeRecords(topic, loss), { class: "danger" }),
      writeButton("Delete topic", () => remove(topic, loss), { class: "danger" }),
      writeButton("Produce record", () => produce(topic), { class: "primary" })),
    tabs("Topic", TABS, { topic }),
  ];
}

export function partitionsPage({ signal, about, query: { topic, page } }) {
  const old = () => h("small", {}, " (old)");
  const columns = ({ is_old }) => [
    ["Partition", (each) => link("records", { topic, partition: each.index }, each.index)],
    ["Leader", (each) => [each.leader < 0 ? badge("none", "bad") : each.leader, is_old && old()]],
    ["Leader epoch", (each) => each.leader_epoch],
    ["Replicas", (each) => each.replicas.join(", ")],
    ["ISR", ({ isr, replicas }) => [badge(isr.join(", ") || "none", is_old || isr.length < replicas.length ? "warning" : "good"), is_old && old()]],
    numberColumn("Start offset", "start"),
    numberColumn("End offset", "end"),
    numberColumn("Records", "records"),
    SIZE,
  ];
  const load = () => withAge(call("topics.partitions", { topic, page: numeric(page) }));
  return [topicHeading(topic, about), live(signal, load, (found) => [table(columns(found), found.rows), pager(found)])];
}

export function configsPage({ signal, about, query: { topic, search: wanted = "" } }) {
  const source = (name) => name.replace("_CONFIG", "").replaceAll("_", " ").toLowerCase();
  const loss = lossOf(topic, about);
  const actions = (each) => !each.is_read_only && [
    each.source.includes("TOPIC") && button("Reset", () => resetConfig(topic, each, loss), { "aria-label": `Reset ${each.name}` }),
    button("Edit", () => editConfig(topic, each, loss), { "aria-label": `Edit ${each.name}` }),
  ];
  const columns = [
    ["Name", (each) => each.name, "mono wrap"],
    ["Value", (each) => (each.readable ? [each.readable, h("small", {}, ` (${each.value})`)] : each.value), "mono wrap"],
    ["Source", (each) => badge(source(each.source), each.source === "DEFAULT_CONFIG" ? "" : "good"), "double"],
    ["Actions", actions, "number writes"],
  ];
  const none = empty("No config matches", "Change or clear the filter.");
  const render = ({ rows }) => table(columns, rows.filter((each) => each.name.includes(wanted.toLowerCase())), none);
  return [topicHeading(topic, about), filters(search(wanted, "Part of a name")), live(signal, () => call("topics.configs", { topic }), render)];
}

const retentionNotices = (name, loss) =>
  /retention|cleanup/.test(name) && [problem("Records that the new value does not keep are deleted.", "warning"), lossNotice(loss)];

function editConfig(topic, { name, value, readable, units }, loss) {
  const fields = [
    input("Value", "value", { value: /^\d/.test(readable) ? readable : value }),
    units.length > 0 && h("small", {}, `A number, with or without a unit: ${units.join(", ")}.`),
    retentionNotices(name, loss),
  ];
  async function action(values) {
    await call("topics.configure", { topic, name, ...values });
    done(`Set ${name}.`);
  }
  dialog(`Edit ${name}`, fields, { verb: "Save", action });
}

function resetConfig(topic, { name }, loss) {
  askFirst(`Reset ${name}?`, ["The topic then has the broker's value.", retentionNotices(name, loss)], "Reset", async () => {
    await call("topics.configure", { topic, name });
    done(`Reset ${name}.`);
  });
}

function create() {
  const optional = { min: 1, placeholder: "The broker's default" };
  const fields = [
    input("Name", "topic", { required: true }),
    numberInput("Partitions", "partitions", optional),
    numberInput("Replication factor", "replicas", optional),
    lines("Configs, one per line", "configs", { placeholder: "cleanup.policy=compact" }),
  ];
  async function action(values) {
    await call("topics.create", values);
    done(`Created ${values.topic}.`, href("partitions", { topic: values.topic }));
  }
  dialog("Create topic", fields, { verb: "Create", action });
}

function remove(topic, loss) {
  askFirst(`Delete ${topic}?`, [lossNotice(loss), "All of its records are deleted. This cannot be undone."], "Delete", async () => {
    await call("topics.delete", { topic });
    done(`Deleted ${topic}.`, href("topics"));
  });
}

function removeRecords(topic, loss) {
  const effect = "All of its records are deleted, whatever the filter. Its configs and its groups' offsets stay. This cannot be undone.";
  askFirst(`Empty ${topic}?`, [lossNotice(loss), effect], "Empty", async () => {
    await call("topics.empty", { topic });
    done(`Emptied ${topic}.`, href("records", { topic }));
  });
}
