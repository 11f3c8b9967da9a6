"""confluent-kafka's serializers for the three formats, and its registry client."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from confluent_kafka import Producer
from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    SchemaRegistryError,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf.message_factory import GetMessages

from kbroker import testing
from kbroker.compat.kit.waiting import TIMEOUT_S
from tests.interop.registry.protoc import compiled

ORDER = {"count": 3, "item": {"name": "thé"}}
ID_PLACES = pytest.mark.parametrize(
    ("place", "conf"),
    [("prefix", {}), ("header", {"schema.id.serializer": header_schema_id_serializer})],
)


def client(served):
    """Create a client with an empty cache."""
    return SchemaRegistryClient({"url": served.registry_url})


def avro_record(title, **types):
    fields = [{"name": name, "type": kind} for name, kind in types.items()]
    return json.dumps({"type": "record", "name": title, "fields": fields})


def check_round_trip(served, topic, serializer, deserializer, value):
    context = SerializationContext(topic, MessageField.VALUE, [])
    served.create_topics([topic])
    producer = Producer(served.client_settings())
    producer.produce(topic, serializer(value, context), headers=context.headers)
    assert producer.flush(TIMEOUT_S) == 0
    assert [deserializer(each.value, context) for each in served.records(topic)] == [value]

    command = [sys.executable, "-m", "kbroker", "consume", topic, "--decode", "--from-beginning"]
    command += ["--max=1", f"--bootstrap={served.bootstrap}"]
    environment = os.environ | {"SCHEMA_REGISTRY_URL": served.registry_url}
    assert json.loads(subprocess.check_output(command, env=environment, timeout=TIMEOUT_S)) == ORDER


@ID_PLACES
def test_avro_records_with_a_schema_reference_round_trip_through_the_registry(served, place, conf):
    with client(served) as writer, client(served) as reader:
        writer.register_schema("item", Schema(avro_record("Item", name="string"), "AVRO"))
        text = avro_record("Order", count="int", item="Item")
        schema = Schema(text, "AVRO", [SchemaReference("Item", "item", 1)])
        pair = AvroSerializer(writer, schema, conf=conf), AvroDeserializer(reader)
        check_round_trip(served, f"avro-{place}", *pair, ORDER)


def test_json_schema_records_with_a_reference_round_trip_through_the_registry(served):
    with client(served) as writer, client(served) as reader:
        writer.register_schema("item.json", Schema('{"required": ["name"]}', "JSON"))
        text = json.dumps({"title": "Order", "properties": {"item": {"$ref": "item.json"}}})
        schema = Schema(text, "JSON", [SchemaReference("item.json", "item.json", 1)])
        pair = JSONSerializer(schema, writer), JSONDeserializer(None, schema_registry_client=reader)
        check_round_trip(served, "json", *pair, ORDER)


@ID_PLACES
def test_protobuf_records_with_imports_round_trip_through_the_registry(
    served, tmp_path, place, conf
):
    item = 'syntax = "proto3"; package shop; message Item { string name = 1; }'
    text = """
        syntax = "proto3"; import "shop/item.proto"; import "google/protobuf/timestamp.proto";
        message First {}
        message Outer {
          map<string, int32> before = 1;
          message Order { int32 count = 1; shop.Item item = 2; google.protobuf.Timestamp at = 3; }
          map<string, int32> after = 2;
        }
    """
    order = GetMessages(compiled(tmp_path, {"shop/item.proto": item, "outer.proto": text}))[
        "Outer"
    ].Order
    with client(served) as writer, client(served) as reader:
        pair = ProtobufSerializer(order, writer, conf), ProtobufDeserializer(order, {}, reader)
        check_round_trip(served, f"protobuf-{place}", *pair, order(**ORDER))


def test_the_registry_client_checks_compatibility_and_deletes_subjects(served):
    narrow, wide = (Schema(avro_record("R", a=kind), "AVRO") for kind in ("int", "long"))
    with client(served) as registry:
        first = registry.register_schema("s", wide)
        assert not registry.test_compatibility("s", narrow)
        with pytest.raises(SchemaRegistryError) as refused:
            registry.register_schema("s", narrow)
        assert (refused.value.http_status_code, refused.value.error_code) == (409, 40901)
        registry.set_compatibility("s", "FORWARD")
        registry.set_config("s", registry.get_config("s"))
        assert registry.get_compatibility("s") == "FORWARD"
        assert registry.register_schema("s", narrow) == first + 1
    with client(served) as registry:
        assert registry.lookup_schema("s", wide).schema_id == first
        assert registry.get_latest_version("s").version == 2
        assert registry.delete_version("s", 1) == 1
        assert registry.delete_subject("s") == [2]
        assert "s" not in registry.get_subjects()


def test_the_registry_of_a_secure_broker_takes_its_url_or_its_file_and_refuses_a_stranger():
    context = SerializationContext("t", MessageField.VALUE)
    with testing.broker(secure=True, registry=True) as kafka:
        with client(kafka) as writer:
            value = AvroSerializer(writer, avro_record("R", count="int"))({"count": 3}, context)
        bare = {"url": f"http://{kafka.registry_url.rpartition('@')[2]}"}
        with SchemaRegistryClient(bare) as stranger, pytest.raises(SchemaRegistryError) as refusal:
            stranger.delete_subject("t-value")
        assert refusal.value.http_status_code == 401
        login = {"basic.auth.user.info": Path(kafka.secure_dir, "registry.login").read_text()}
        with SchemaRegistryClient(bare | login) as reader:
            assert AvroDeserializer(reader)(value, context) == {"count": 3}
