// The pages of nodes and of open transactions.

import { call } from "./api.js";
import { nodeActions } from "./control.js";
import { h, show } from "./dom.js";
import { UNKNOWN, duration, number, time } from "./format.js";
import { numeric } from "./route.js";
import { commas, empty, facts, heading, link, live, numberColumn, pager, problem, repeat, section, state, table } from "./widgets.js";

const BROKERS_WAIT_MS = 1500;
const QUORUM_MS = 5000;
const QUORUM_LOST = "No controller is active: the majority of the controllers is lost or out of reach. " +
  "The figures on leaders, ISRs and health are old, and stay so until a majority is back.";
const UNHEALTHY = [
  ["Topic", ({ topic }) => link("partitions", { topic }, topic), "wrap"],
  ["State", (each) => state(each.state), "double"],
  ["Nodes not in sync", (each) => each.out_of_sync.join(", ") || null],
  ["Partitions", ({ partitions, count: all }) => [
    partitions.join(", "),
    all > partitions.length && ` and ${number(all - partitions.length)} more`,
  ], "wrap"],
];

let liveness = null; // a promise of the latest result

/** Add `is_old` to the result of a call: whether the metadata's leaders and ISRs cannot be trusted. */
export const withAge = async (result) => ({ ...(await result), is_old: (await liveness).is_old });

/** Keep a notice in `element` while the quorum is lost. It stands above every page. */
export function watchQuorum(element) {
  repeat(new AbortController().signal, QUORUM_MS, async () => {
    // If the brokers do not respond, nothing is known of the quorum, and the page shows that error.
    const next = call("quorum").catch(() => ({ is_old: true }));
    liveness ??= next;
    const { is_quorum_lost } = await next;
    liveness = next;
    if (Boolean(is_quorum_lost) !== element.hasChildNodes()) show(element, is_quorum_lost ? problem(QUORUM_LOST) : null);
  });
}

export function clusterPage({ signal, about, query }) {
  const load = () => call("cluster", { page: numeric(query.page) });
  let latest = {};
  let pending = null;
  // The actions do not wait for the brokers: they are needed most when none responds.
  async function loadWithControl() {
    pending ??= load()
      .catch((error) => ({ warnings: [error.message] }))
      .then((found) => ([latest, pending] = [found, null]));
    await Promise.race([pending, new Promise((resolve) => setTimeout(resolve, BROKERS_WAIT_MS))]);
    const { nodes } = await call("control.status");
    return { ...latest, controlled: nodes };
  }
  return [heading("Cluster"), live(signal, about.has_control ? loadWithControl : load, overview)];
}

/** Join what the brokers, the quorum and --control know about each node. */
function joinNodes({ nodes = [], quorum, controlled = [] }) {
  const joined = new Map(nodes.map((each) => [each.id, each]));
  for (const each of quorum?.members ?? []) joined.set(each.id, { ...joined.get(each.id), ...each });
  for (const each of controlled) {
    const node = joined.get(each.id) ?? each;
    // Brokers cannot tell a stopped node from a paused one, and notice either late.
    joined.set(each.id, { ...node, process: each.state, state: (each.state === "running" && node.state) || each.state });
  }
  return [...joined.values()].sort((one, other) => one.id - other.id);
}

function overview(found) {
  const { cluster_id, release, quorum, topics, partitions, under_replicated, offline, unhealthy } = found;
  const nodes = joinNodes(found);
  // Until a controller fences a dead node, the metadata counts it as a leader and as in sync.
  const isSilent = (node) => node.state === "unreachable" || (node.process ?? "running") !== "running";
  const isOld = found.is_quorum_lost || nodes.some((node) => isSilent(node) && node.leaders > 0);
  const alarm = (value, tone) =>
    isOld ? h("span", { class: tone }, "unknown") : h("span", { class: value > 0 && tone }, number(value));
  const leaders = (node) => [number(node.leaders), isOld && node.leaders != null && h("small", {}, " (old)")];
  const role = (node) => node.role && h("span", { title: `Last fetch: ${time(node.fetched_ms)}` },
    state(node.role === "follower" ? "voter" : node.role));
  const columns = [
    ["Node", (node) => node.id],
    ["State", (node) => node.state && state(node.state)],
    ["Address", (node) => node.address, "mono"],
    nodes.some((node) => node.rack) && ["Rack", (node) => node.rack],
    ["Leaders", leaders, "number"],
    numberColumn("Replicas", "replicas"),
    ["Quorum", role],
    numberColumn("Metadata offset", "end"),
    found.controlled && ["Actions", (node) => node.process && nodeActions(node.id, node.process), "number"],
  ];
  return [
    facts({
      Topics: number(topics),
      Partitions: number(partitions),
      "Under-replicated": alarm(under_replicated, "warning"),
      Offline: alarm(offline, "bad"),
      ...(release && { "Responds as": `Kafka ${release}` }),
      "Cluster id": h("code", {}, cluster_id ?? UNKNOWN),
    }),
    section(
      ["Nodes ", quorum && h("small", {}, `quorum epoch ${quorum.epoch}, high watermark ${number(quorum.committed)}`)],
      table(columns.filter(Boolean), nodes)),
    unhealthy?.total > 0 && section("Offline and under-replicated partitions", table(UNHEALTHY, unhealthy.rows), pager(unhealthy)),
  ];
}

export function transactionsPage({ signal, query }) {
  const partitionLink = ([topic, partition]) =>
    link("records", { topic, partition, uncommitted: true }, `${topic}-${partition}`);
  const columns = [
    ["Transactional id", (each) => each.transactional_id, "wrap"],
    ["State", (each) => state(each.state), "double"],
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
