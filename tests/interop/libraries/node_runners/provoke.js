const { once } = require("node:events");
const net = require("node:net");

/** Return a test's body that gives the broker an error to report, and then fails. */
exports.failWithReport = (expect) => async (kafka) => {
  await kafka.faults.add({ api: "ApiVersions", error: "INVALID_REQUEST" });
  const [host, port] = kafka.bootstrap.split(":");
  const socket = net.connect(Number(port), host);
  socket.write(Buffer.from([0, 0, 0, 11, 0, 18, 0, 0, 0, 0, 0, 1, 0, 1, 0x74]));
  await once(socket, "data");
  socket.destroy();
  expect(1).toBe(2);
};
