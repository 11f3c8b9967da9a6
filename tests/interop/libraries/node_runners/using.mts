import assert from "node:assert/strict";
import { type Broker, startBroker } from "kbroker";

let closed: Broker;
{
  await using kafka = await startBroker({ topics: ["orders:3"] });
  closed = kafka;
  {
    await using _full = await kafka.faults.fillDisk();
    assert.equal((await kafka.faults.list()).length, 1);
  }
  assert.deepEqual(await kafka.faults.list(), []);
}
await assert.rejects(closed.status(), /not running/);
