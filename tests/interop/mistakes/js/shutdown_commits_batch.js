const { consume, isTwin, store } = require("./service");

// A timed SIGTERM must arrive within a batch, so a record takes longer than a busy machine's delays.
const WORK_MS = 100;

consume({
  eachBatchAutoResolve: !isTwin, // true is the default
  eachBatch: async ({ batch, resolveOffset, heartbeat, isRunning, isStale }) => {
    for (const message of batch.messages) {
      if (!isRunning() || isStale()) break;
      await store(message.value, WORK_MS);
      resolveOffset(message.offset);
      await heartbeat();
    }
  },
});
