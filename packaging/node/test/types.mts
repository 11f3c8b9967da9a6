// Only compiled: what users may write, and what the compiler must refuse.
import { test } from "node:test";
import { type StoredRecord, startBroker, WaitTimeout, withBroker } from "kbroker";

test("types", async (t) => {
  await using kafka = await startBroker(t, { topics: ["orders:3"], settings: { "num.partitions": 2 } });
  await using rule = await kafka.faults.add({ api: "Produce", disconnect: "after", delay: "1s" });
  await kafka.wait.hits(rule, { hits: 2, timeout: 500 });
  await kafka.produce("orders", ["a", Buffer.from("b"), { key: "k", value: null, headers: { trace: "1" } }]);
  await kafka.produce("orders", [{ key: [1], value: { id: 7n } }], { raw: true });
  await kafka.produce("orders", [{ gap: 3 }, { transaction: "abort", records: ["never read"] }]);
  const records: StoredRecord[] = await withBroker({ nodes: 3 }, (other) => other.records("orders"));
  records[0]?.value?.toString() satisfies string | undefined;
  kafka.clientSettings("kafkajs").brokers satisfies string[];
  await kafka.wait.group("billing", { lag: 0 }).catch((error) => error instanceof WaitTimeout);

  // @ts-expect-error: no such option
  await startBroker({ topic: "orders" });
  // @ts-expect-error: no such choice
  await kafka.faults.add({ disconnect: "during" });
  // @ts-expect-error: no unit
  await kafka.clock.advance("8");
  // @ts-expect-error: the node is an option
  await kafka.kill(2);
});
