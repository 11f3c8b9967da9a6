// The list of topics, the partitions and configs of one, and the actions on topics.

import { call } from "./api.js";
import { h } from "./dom.js";
import { size } from "./format.js";
import { askFirst, checkbox, dialog, done, filters, input, lines, numberInput, search, select } from "./forms.js";
import { href, numeric, route } from "./route.js";
import { badge, button, empty, heading, link, live, numberColumn, pager, table } from "./widgets.js";

const TABS = { records: "Records", partitions: "Partitions", configs: "Configs" };
const SIZE = ["Size", (each) => size(each.size), "number"];

function health({ offline, under_replicated }) {
  if (offline) return badge(`${offline} offline`, "bad");
  return under_replicated ? badge(`${under_replicated} under-replicated`, "warning") : badge("in sync", "good");
}

export function topicsPage({ signal, query }) {
  const columns = [
    ["Topic", (each) => link("records", { topic: each.name }, each.name), "wrap"],
    ["Health", health],
    numberColumn("Partitions", "partitions"),
    numberColumn("Replicas", "replicas"),
    SIZE,
  ];
  const none = query.search
    ? empty("No topic matches", "Change or clear the filter.")
    : empty("There are no topics yet", "Create one here, or with ", h("code", {}, "kbroker topics create orders"), ".");
  const wanted = { search: query.search, internal: Boolean(query.internal), page: numeric(query.page) };
  return [
    heading("Topics", button("Create topic", create, { class: "primary" })),
    filters(search(query.search, "Part of a name"), checkbox("Internal topics", "internal", query.internal)),
    live(signal, () => call("topics", wanted), (found) => [table(columns, found.rows, none), pager(found)]),
  ];
}

export function topicHeading(topic) {
  const tab = ([path, title]) =>
    h("a", { href: href(path, { topic }), "aria-current": route().path === path && "page" }, title);
  return [
    heading(topic,
      button("Delete topic", () => remove(topic), { class: "danger" }),
      button("Produce record", () => produce(topic), { class: "primary" })),
    h("nav", { class: "tabs", "aria-label": "Topic" }, Object.entries(TABS).map(tab)),
  ];
}

export function partitionsPage({ signal, query: { topic, page } }) {
  const columns = [
    ["Partition", (each) => link("records", { topic, partition: each.index }, each.index)],
    ["Leader", (each) => (each.leader < 0 ? badge("none", "bad") : each.leader)],
    ["Leader epoch", (each) => each.leader_epoch],
    ["Replicas", (each) => each.replicas.join(", ")],
    ["ISR", (each) => badge(each.isr.join(", ") || "none", each.isr.length < each.replicas.length ? "warning" : "good")],
    numberColumn("Start offset", "start"),
    numberColumn("End offset", "end"),
    SIZE,
  ];
  const load = () => call("topics.partitions", { topic, page: numeric(page) });
  return [topicHeading(topic), live(signal, load, (found) => [table(columns, found.rows), pager(found)])];
}

export function configsPage({ signal, query: { topic } }) {
  const source = (name) => name.replace("_CONFIG", "").replaceAll("_", " ").toLowerCase();
  const columns = [
    ["Name", (each) => each.name, "mono"],
    ["Value", (each) => each.value, "mono wrap"],
    ["Source", (each) => badge(source(each.source), each.source === "DEFAULT_CONFIG" ? "" : "good")],
  ];
  const load = () => call("topics.configs", { topic });
  return [topicHeading(topic), live(signal, load, (found) => table(columns, found.rows))];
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

function remove(topic) {
  askFirst(`Delete ${topic}?`, "All of its records are deleted. This cannot be undone.", "Delete", async () => {
    await call("topics.delete", { topic });
    done(`Deleted ${topic}.`, href("topics"));
  });
}

function produce(topic) {
  const fields = [
    input("Key", "key", { placeholder: "null" }),
    lines("Value", "value", { rows: 6 }),
    checkbox("Tombstone", "isNull"),
    select("Encoding", "encoding", ["text", "base64"]),
    lines("Headers, one per line", "headers", { placeholder: "name=value" }),
    numberInput("Partition", "partition", { placeholder: "Chosen by the key" }),
  ];
  async function action({ key, value, isNull, encoding, headers, partition }) {
    if (isNull && value) throw new Error("A tombstone has no value. Clear one of the two.");
    const encode = (text) => (encoding === "base64" ? { base64: text.replace(/\s/g, "") } : text);
    const record = [key ? encode(key) : null, isNull ? null : encode(value)];
    await call("records.produce", { topic, record, headers, partition });
    done(`Produced a record to ${topic}.`);
  }
  dialog(`Produce to ${topic}`, fields, { verb: "Produce", action });
}
