// The pages of nodes and of open transactions.

import { call } from "./api.js";
import { nodeControls } from "./control.js";
import { h } from "./dom.js";
import { UNKNOWN, duration, number, time } from "./format.js";
import { numeric } from "./route.js";
import { commas, empty, facts, heading, link, live, numberColumn, pager, section, state, table } from "./widgets.js";

const QUORUM = [
  ["Node", (each) => each.id],
  ["Role", (each) => state(each.role)],
  ["Last fetch", (each) => time(each.fetched_ms)],
  numberColumn("Log end offset", "end"),
];

export function clusterPage({ signal, about }) {
  // The controls load separately: they are needed most when no broker responds.
  return [heading("Cluster"), live(signal, () => call("cluster"), overview), about.has_control && nodeControls(signal)];
}

function overview({ cluster_id, nodes, quorum, topics, partitions, under_replicated, offline }) {
  const alarm = (value, tone) => h("span", { class: value > 0 && tone }, number(value));
  const share = (node) => h("progress", { value: node.leaders, max: partitions || 1, "aria-hidden": "true" });
  const columns = [
    ["Node", (node) => node.id],
    ["State", (node) => state(node.state)],
    ["Address", (node) => node.address, "mono"],
    ["Rack", (node) => node.rack],
    ["Leaders", (node) => [share(node), number(node.leaders)]],
    numberColumn("Replicas", "replicas"),
  ];
  return [
    facts({
      Topics: number(topics),
      Partitions: number(partitions),
      "Under-replicated": alarm(under_replicated, "warning"),
      Offline: alarm(offline, "bad"),
      "Cluster id": h("code", {}, cluster_id ?? UNKNOWN),
    }),
    section("Brokers", table(columns, nodes)),
    quorum && section(
      ["Quorum ", h("small", {}, `epoch ${quorum.epoch}, high watermark ${number(quorum.committed)}`)],
      table(QUORUM, quorum.members)),
  ];
}

export function transactionsPage({ signal, query }) {
  const partitionLink = ([topic, partition]) =>
    link("records", { topic, partition, uncommitted: true }, `${topic}-${partition}`);
  const columns = [
    ["Transactional id", (each) => each.transactional_id, "wrap"],
    ["State", (each) => state(each.state)],
    ["Began", (each) => time(each.started_ms)],
    ["Timeout", (each) => duration(each.timeout_ms / 1000)],
    ["Producer", (each) => `${each.producer_id}, epoch ${each.producer_epoch}`],
    ["Coordinator", (each) => each.coordinator],
    ["Partitions", (each) => commas(each.partitions.map(partitionLink)), "wrap"],
  ];
  const none = empty("No transaction is open", "A transaction is listed from its first write until it commits or aborts.");
  const load = () => call("transactions", { page: numeric(query.page) });
  return [heading("Open transactions"), live(signal, load, (found) => [table(columns, found.rows, none), pager(found)])];
}
