// Encodes a value in each format with one registry client, and decodes it with another.
const { SchemaRegistry } = require("@kafkajs/confluent-schema-registry");

const fields = [{ name: "count", type: "int" }];
const schemas = {
  AVRO: JSON.stringify({ type: "record", namespace: "shop", name: "Order", fields }),
  JSON: JSON.stringify({ type: "object", properties: { count: { type: "integer" } } }),
  PROTOBUF: `syntax = "proto3"; package shop;
    message Order { int32 count = 1; Item item = 2; } message Item {}`,
};

async function main(host) {
  const [writer, reader] = [new SchemaRegistry({ host }), new SchemaRegistry({ host })];
  const seen = {};
  for (const [type, schema] of Object.entries(schemas)) {
    const { id } = await writer.register({ type, schema }, { subject: `node-${type}` });
    seen[type] = await reader.decode(await writer.encode(id, { count: 3 }));
  }
  console.log(JSON.stringify(seen));
}

main(process.argv[2]);
