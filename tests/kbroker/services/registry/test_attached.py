"""The registry as the hub of its own process uses it."""

import threading
from contextlib import nullcontext

import pytest
import trio

from kbroker.broker.node.settings import BrokerSettings
from kbroker.client.admin.topics import delete_topic
from kbroker.client.record_json.forms import SchemaContext, parse_record
from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.config import BrokerConfig
from kbroker.harness.control.errors import ControlError, InvalidArgument
from kbroker.harness.control.hosting import open_hub, single_broker
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.seed import Seed
from kbroker.services.registry import attached, decoding, store
from kbroker.services.registry.attached import AttachedRegistry
from kbroker.services.registry.state import State
from tests.kbroker.services.registry.clients import record
from tests.kbroker.services.registry.shop import logical


class LoadedStore:
    def __init__(self, state):
        self._state = state

    async def read(self, look):
        return look(self._state)


@pytest.fixture
def registry(api):
    return AttachedRegistry(LoadedStore(api.state))


def given(key, **fields):
    fields |= {"key": key, "key_subject": "s", "value": None}
    return parse_record(fields, "Record 1", SchemaContext("t", True))


async def test_the_event_loop_runs_while_a_record_is_encoded(api, registry, monkeypatch):
    api.register("s", '"int"')
    has_run, encode = threading.Event(), attached.encode_record

    def encode_after_a_turn_of_the_loop(*arguments):
        token.run_sync_soon(has_run.set)
        assert has_run.wait(TIMEOUT_S)
        return encode(*arguments)

    token = trio.lowlevel.current_trio_token()
    monkeypatch.setattr(attached, "encode_record", encode_after_a_turn_of_the_loop)
    assert [each.key for each in await registry.encode([given(1)])] == [b"\0\0\0\0\1\2"]


async def test_each_content_has_its_own_outcome_up_to_a_total_size(api, registry, monkeypatch):
    api.register("s", '"int"')
    contents = [(b"\0\0\0\0\1\2", None), (b"\4", b"\0\0\0\0\1"), (None, None), (b"text", None)]
    contents += [(b"\0\0\0\0\2", None), (b"\2", b"odd")]
    *found, unknown, odd = await registry.decode_all(contents)
    assert found == ["1", "2", None, None]
    assert "Schema 2 not found" in str(unknown)
    assert "neither a schema id nor a GUID" in str(odd)
    monkeypatch.setattr(decoding, "DECODED_BYTES_MAX", 1)
    with pytest.raises(ControlError, match="too large to decode"):
        await registry.decode_all(contents)


ENUM = {"type": "enum", "name": "E", "symbols": ["A"]}
UUID = "00000000-0000-4000-8000-00000000000"


@pytest.mark.parametrize(
    ("kind", "schema", "key", "expected"),
    [
        ("AVRO", '"string"', given("k"), '"kbroker-drill"'),
        ("AVRO", logical("string", "uuid"), given(f"{UUID}1"), f'"{UUID}0"'),
        ("AVRO", record(e=ENUM, n="int"), given({"e": "A", "n": 1}), '{"e":"A","n":2000000011}'),
        ("AVRO", ENUM, given("A"), None),
        (
            "PROTOBUF",
            'syntax = "proto3"; message A {} message B { int64 n = 1; }',
            given({"n": 1}, key_message="B"),
            '{"n":"2000000011"}',
        ),
    ],
)
async def test_another_key_has_the_same_schema(api, registry, kind, schema, key, expected):
    api.register("s", schema, kind)
    (encoded,) = await registry.encode([key])
    other = await registry.other_key(encoded.key, {encoded.key})
    assert await registry.decode_all([(other, None)]) == [expected]
    assert await registry.other_key(b"plain", ()) is None


def test_the_checker_is_told_of_each_id_and_guid_and_of_no_other(api):
    api.register("s", '"int"')
    guid = api.state.version("s", 1).schema.guid()
    found = [api.state.has_given(each) for each in (1, guid, 2, f"{UUID}1")]
    assert found == [True, True, False, False]


async def test_a_schema_is_found_by_its_id_its_version_or_as_the_latest(api, registry):
    for kind in ("int", "long"):
        api.register("s", f'"{kind}"')
    by_id = parse_record({"value": 1, "value_schema_id": 1}, "Record 1", SchemaContext("t", True))
    found = await registry.encode([given(1), given(1, key_version=1), by_id])
    assert [(each.key or each.value)[4] for each in found] == [2, 1, 1]
    assert not any(each.unencoded for each in found)
    with pytest.raises(InvalidArgument, match="encoded with version 3 of subject 's': Version 3"):
        await registry.encode([given(1, key_version=3)])


async def test_one_content_is_decoded_or_raises(api, registry):
    api.register("s", '"int"')
    assert (await registry.decode(b"\2", b"\0\0\0\0\1")).text == "1"
    for unframed in (bytes(8), b"\0\0\0\1", b"\1\0\0\0\1\2"):
        assert await registry.decode(unframed) is None
    with pytest.raises(ValueError, match="Cannot decode with schema 2"):
        await registry.decode(b"\0\0\0\0\2")


async def test_another_key_is_not_one_that_is_taken(api, registry):
    api.register("s", '"string"')
    first, taken = (
        each.key for each in await registry.encode([given("k"), given("kbroker-drill")])
    )
    assert (await registry.decode(await registry.other_key(first, {taken}))).text == f'"{UUID}0"'


async def test_another_key_is_found_although_its_schema_has_rules(api, registry):
    api.register("s", '"string"', ruleSet={"domainRules": [{"name": "r", "type": "CEL"}]})
    (first,) = await registry.encode([given("k", skip_rules=True)])
    assert await registry.other_key(first.key, {first.key}) is not None


def test_a_subject_is_as_old_as_its_oldest_version_that_is_not_deleted():
    state = State()
    for number, is_deleted in ((1, True), (2, False), (3, False)):
        key = {"keytype": "SCHEMA", "subject": "s", "version": number, "magic": 1}
        value = {"subject": "s", "version": number, "id": number, "schema": '"int"'}
        state.replay(key, value | {"deleted": is_deleted}, 1000 * number)
    assert (state.registered_ms("s"), state.registered_ms("t")) == (2000, None)


async def test_a_peek_reads_the_topic_once_for_each_reset(monkeypatch):
    async def read_state(_cluster):
        return State()

    monkeypatch.setattr(store, "read_state", read_state)
    hub = Hub()
    monkeypatch.setattr(hub, "client", nullcontext)
    peek = store.Store(hub).peek
    first = await peek()
    assert await peek() is first
    hub.resets += 1
    async with hub.lock:  # a reset may not have written its schemas yet
        during = await peek()
    assert len({first, during, await peek()}) == 3


async def test_a_peek_has_no_subjects_of_a_topic_that_was_deleted(api):
    api.register("s", '"int"')
    settings = BrokerSettings(config=BrokerConfig({"listeners": "PLAINTEXT://127.0.0.1:0"}))
    async with open_hub(None, has_tap=False) as hub, single_broker(hub, settings, Seed()):
        await store.Store(hub).change(lambda _: (None, [api.state.version("s", 1).record()]))
        peek = store.Store(hub).peek
        assert list((await peek()).subjects) == ["s"]
        async with hub.client() as cluster:
            await delete_topic(cluster, "_schemas")
        await hub.spread_metadata()
        assert list((await peek()).subjects) == []
