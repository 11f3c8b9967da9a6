import { startBroker } from "kbroker";
import { expect, test, vi } from "vitest";
import { failWithReport } from "./provoke.js";

let earlier;

test("the test's own hooks find the broker, also under fake timers", async (t) => {
  vi.useFakeTimers();
  earlier = await startBroker(t, { topics: ["orders"] });
  vi.useRealTimers();
  t.onTestFinished(() => earlier.produce("orders", ["a"]));
});

test("the broker of the last test is closed", () => expect(earlier.status()).rejects.toThrow(/not running/));

test("fails on purpose", async (t) => failWithReport(expect)(await startBroker(t)));
