"""Other software reads the records that kbroker has encoded from JSON."""

import json
import subprocess
from base64 import b64encode
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path

import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf.json_format import MessageToDict
from google.protobuf.message_factory import GetMessages

from kbroker import testing
from kbroker.compat import apache
from tests.interop.foreign.environments import CACHE
from tests.interop.registry.protoc import compiled
from tests.kbroker.services.registry import shop
from tests.kbroker.services.registry.shop import ORDERS

JAVA_LIBRARIES = [
    ("org.apache.avro", "avro", "1.12.2"),
    ("com.google.protobuf", "protobuf-java-util", "4.37.1"),
]
MORE = [
    {"topic": "avro", "value": ORDERS["avro"] | {"payment": {"Invoice": {"ref": "r"}}}},
    {"topic": "proto", "value": {"cents": 5}, "value_message": "Refund.Amount"},
]


@pytest.fixture(scope="module")
def seeded(tmp_path_factory):
    lines = [*shop.SCHEMA_LINES, *shop.RECORD_LINES, *MORE]
    seed = shop.write_seed(tmp_path_factory.mktemp("shop"), lines)
    with testing.broker(seed=seed, registry=True) as kafka:
        yield kafka


@pytest.fixture
def registry(seeded):
    with SchemaRegistryClient({"url": seeded.registry_url}) as client:
        yield client


def read(record, deserializer):
    context = SerializationContext(record.topic, MessageField.VALUE, record.headers)
    return deserializer(record.value, context)


def test_confluents_avro_deserializer_reads_logical_types_and_the_chosen_branch(seeded, registry):
    deserializer = AvroDeserializer(registry, return_record_name=True)
    card, invoice = (read(each, deserializer) for each in seeded.records("avro"))
    assert card == ORDERS["avro"] | {
        "at": datetime(2024, 5, 31, 13, 45, 0, 123000, UTC),
        "price": Decimal("-12.50"),
        "tag": b"\0\xff",
        "payment": ("shop.Card", {"ref": "r"}),
    }
    assert invoice["payment"] == ("shop.Invoice", {"ref": "r"})


def test_confluents_json_deserializer_validates_and_reads_a_value(seeded, registry):
    deserializer = JSONDeserializer(None, schema_registry_client=registry)
    assert [read(each, deserializer) for each in seeded.records("json")] == [ORDERS["json"]]


def test_confluents_protobuf_deserializer_reads_first_and_nested_messages(
    seeded, registry, tmp_path
):
    texts = {name: shop.FILES[name] for name in ("item.proto", "order.proto")}
    classes = GetMessages(compiled(tmp_path, texts))
    order_class, amount_class = classes["shop.Order"], classes["shop.Refund"].Amount
    order, amount = seeded.records("proto")
    message = read(order, ProtobufDeserializer(order_class, {}, registry))
    assert MessageToDict(message) == ORDERS["proto"]
    assert read(amount, ProtobufDeserializer(amount_class, {}, registry)).cents == 5

    in_header = MORE[1] | {"headers": {"__value_schema_id": b""}}
    seeded.produce("header", [in_header], value_subject="proto-value")
    (amount,) = seeded.records("header")
    assert amount.value == b"\x08\5"
    assert read(amount, ProtobufDeserializer(amount_class, {}, registry)).cents == 5


@pytest.mark.full
@pytest.mark.java
def test_the_java_libraries_of_avro_and_protobuf_read_every_value(seeded):
    """Confluent's deserializers are built on these, but are not themselves on Maven Central."""
    jars = apache.jars(CACHE / "-".join(version for *_, version in JAVA_LIBRARIES), JAVA_LIBRARIES)
    values = [b64encode(each.value) for topic in ORDERS for each in seeded.records(topic)]
    command = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{jars}/*"]
    command += [Path(__file__).with_name("ReadValues.java"), seeded.registry_url, *values]
    printed = subprocess.check_output(command, timeout=240)
    order = ORDERS["avro"] | {"at": "2024-05-31T13:45:00.123Z", "price": -12.5}
    assert list(map(json.loads, printed.splitlines())) == [
        ["shop.Card", order],
        ["shop.Invoice", order],
        ["shop.Order", ORDERS["proto"]],
        ["shop.Refund.Amount", {"cents": 5}],
        ["JSON", ORDERS["json"]],
    ]
