// `node --test` runs each file in a process of its own, which SIGKILL to the runner does not reach.
// On Windows, where `ppid` never changes, Node itself ends its children with it.
"use strict";

// Taken now, before a test can install fake timers.
const { clearInterval, setInterval } = require("node:timers");

const CHECK_MS = 250;
const parent = process.ppid;
let isWatching = false;

/** End this process, and so its brokers, if the runner that started it has gone. */
function endWithRunner() {
  if (isWatching || !process.env.NODE_TEST_CONTEXT) return;
  isWatching = true;
  const timer = setInterval(() => {
    if (process.ppid === parent) return;
    clearInterval(timer);
    process.kill(process.pid, "SIGTERM");
  }, CHECK_MS).unref();
}

module.exports = { endWithRunner };
