"""What a user would write in place of `produce --encode` and `consume --decode`.

Usage: python schema_peer.py BOOTSTRAP REGISTRY_URL TOPIC [COUNT]. With COUNT it prints that many
records as JSON, and otherwise it sends each line of standard input.
"""

import io
import json
import sys
from urllib.request import urlopen

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition


def avro(text, _is_decoding):
    import fastavro

    schema = fastavro.parse_schema(json.loads(text))

    def encode(value):
        fastavro.schemaless_writer(stream := io.BytesIO(), schema, value)
        return stream.getvalue()

    return encode, lambda payload: fastavro.schemaless_reader(io.BytesIO(payload), schema)


def json_schema(text, is_decoding):
    if is_decoding:
        return None, json.loads
    import jsonschema_rs

    validator = jsonschema_rs.validator_for(json.loads(text))

    def encode(value):
        validator.validate(value)
        return json.dumps(value).encode()

    return encode, None


def protobuf(text, _is_decoding):
    from base64 import b64decode

    from google.protobuf import descriptor_pool, json_format, message_factory

    file = descriptor_pool.Default().AddSerializedFile(b64decode(text))
    order = message_factory.GetMessageClass(file.message_types_by_name["Order"])
    return (
        lambda value: b"\0" + json_format.ParseDict(value, order()).SerializeToString(),
        lambda payload: json_format.MessageToDict(order.FromString(payload[1:]), True, True),
    )


def main(bootstrap, registry_url, topic, count=None):
    with urlopen(f"{registry_url}/subjects/{topic}-value/versions/latest?format=serialized") as got:
        found = json.load(got)
    codec = {"AVRO": avro, "JSON": json_schema, "PROTOBUF": protobuf}[found["schemaType"]]
    encode, decode = codec(found["schema"], count is not None)
    prefix = b"\0" + found["id"].to_bytes(4)
    if count is None:
        producer = Producer({"bootstrap.servers": bootstrap})
        for line in sys.stdin:
            producer.produce(topic, prefix + encode(json.loads(line)))
        sys.exit(producer.flush())
    consumer, left = Consumer({"bootstrap.servers": bootstrap, "group.id": "peer"}), int(count)
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    while left:
        for record in consumer.consume(min(left, 1000)):
            sys.stdout.write(json.dumps(decode(record.value()[len(prefix) :])) + "\n")
            left -= 1


if __name__ == "__main__":
    main(*sys.argv[1:])
