// Prints as JSON how many milliseconds the first broker of a run takes, and each further one.
//
//   node packaging/node/scripts/bench.js [FURTHER_BROKERS [MILLISECONDS_OF_EACH_TEST]]
"use strict";

const { setTimeout: sleep } = require("node:timers/promises");
const { startBroker } = require("../lib/index.js");

async function main() {
  const [further = 20, testMs = 0] = process.argv.slice(2).map(Number);
  const starts = [];
  const closes = [];
  for (let count = 0; count <= further; count++) {
    const began = performance.now();
    const kafka = await startBroker({ topics: ["orders:3"] });
    starts.push(performance.now() - began);
    await kafka.produce("orders", ["a"]);
    await sleep(testMs);
    const closing = performance.now();
    await kafka.close();
    closes.push(performance.now() - closing);
  }
  console.log(JSON.stringify({ first_ms: starts[0], further_ms: starts.slice(1), close_ms: closes }));
}

main();
