// The test copies this file, to see that Jest's files share one host.
const { InvalidArgument, withBroker } = require("kbroker");

test("results and errors belong to this file, also under fake timers", () => {
  jest.useFakeTimers();
  return withBroker({ topics: ["orders"] }, async (kafka) => {
    await kafka.produce("orders", [new Uint8Array([1])]);
    const [record] = await kafka.records("orders");
    expect(record.value).toStrictEqual(Buffer.from([1]));
    expect(record.headers).toStrictEqual([]);
    expect((await kafka.status()).snapshots).toStrictEqual([]);
    await expect(kafka.kill({ node: 9 })).rejects.toThrow(InvalidArgument);
  });
});

test("fails on purpose", () => withBroker(require("../provoke.js").failWithReport(expect)));
