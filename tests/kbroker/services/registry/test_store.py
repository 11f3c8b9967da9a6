"""The registry beside real brokers: its topic, resets, failures and decoding."""

import json
from concurrent.futures import ThreadPoolExecutor
from uuid import UUID

import pytest
from confluent_kafka.admin import AdminClient

from kbroker import testing
from kbroker.compat.kit import waiting
from kbroker.services.registry.decoding import Decoder
from kbroker.services.registry.errors import Code
from kbroker.services.registry.schema import Schema
from kbroker.services.registry.state import Version, writer_record
from tests.kbroker.services.registry.clients import Http, record, reference
from tests.kbroker.services.registry.costly import array, branches, varint
from tests.kbroker.services.registry.shop import write_seed


@pytest.fixture(scope="module")
def shared():
    with testing.broker(registry=True) as kafka:
        yield kafka


@pytest.fixture
def api(shared):
    shared.reset()
    return Http(shared.registry_url)


def written_by(writer, stored):
    key, value = map(json.dumps, stored)
    return {"key": key, "value": value, "headers": {"writer": writer}}


def takeover(writer):
    return written_by(writer, writer_record(writer, {}))


def registration(writer, subject, schema_id):
    schema = Schema("AVRO", json.dumps(record(f"R{schema_id}")))
    return written_by(writer, Version(subject, 1, schema_id, schema).record())


def fill_topic(kafka, *entries):
    kafka.create_topics(["_schemas:1:cleanup.policy=compact"])
    kafka.produce("_schemas", entries)


def delete_topic(kafka):
    admin = AdminClient(kafka.client_settings())
    admin.delete_topics(["_schemas"])["_schemas"].result(waiting.TIMEOUT_S)


def test_concurrent_registrations_get_different_ids(api):
    with ThreadPoolExecutor(8) as pool:
        ids = pool.map(lambda n: api.register(f"s{n}", record(f"R{n}")), range(16))
    assert sorted(ids) == list(range(1, 17))


def test_snapshots_and_resets_include_schemas(api, shared):
    api.register("a", record("A"))
    api("PUT /config", compatibility="FULL")
    saved = shared.snapshot()
    assert api.register("b", record("B")) == 2
    shared.reset()
    assert api("GET /subjects") == []
    shared.restore(saved)
    assert (api("GET /subjects"), api("GET /config")) == (["a"], {"compatibilityLevel": "FULL"})


def test_a_deleted_version_keeps_the_time_of_its_registration_after_compaction(api, shared):
    fill_topic(shared, registration("old", "a", 1) | {"timestamp": 1000})
    found = api("GET /subjects/a/versions/1")
    assert (found["ts"], "createTs" in found) == (1000, False)
    api("DELETE /subjects/a")
    shared.compact("_schemas")
    shared.restore(shared.snapshot())
    found = api("GET /subjects/a/versions/1?deleted=true")
    assert (found["createTs"], found["ts"] > 1000) == (1000, True)
    assert "createTs" not in api("POST /subjects/a/versions", schema=found["schema"])


def test_the_id_of_a_deleted_schema_is_not_reused_after_compaction(api, shared):
    api.register("a", record("A"))
    api("DELETE /subjects/a")
    api("DELETE /subjects/a?permanent=true")
    shared.produce("_schemas", [{"key": "no JSON", "value": "x"}])
    shared.compact("_schemas")
    shared.restore(shared.snapshot())
    assert api.register("b", record("B")) == 2


@pytest.mark.parametrize("is_created_again", [False, True])
def test_a_deleted_topic_takes_its_schemas_along_but_their_ids_are_not_reused(
    api, shared, is_created_again
):
    assert (api.register("a", record("A")), api.register(":.c:a", record("A"))) == (1, 1)
    delete_topic(shared)
    if is_created_again:
        shared.create_topics(["_schemas:1:cleanup.policy=compact"])
    assert (api("GET /subjects"), api("GET /schemas/ids/1")) == ([], 40403)
    shared.restore(shared.snapshot())  # the new topic knows the ids by itself
    assert (api.register("b", record("B")), api.register(":.c:b", record("B"))) == (2, 2)


def test_a_schema_that_is_registered_again_after_its_topic_was_deleted_is_stored(api, shared):
    api.register("a", record("A"))
    delete_topic(shared)
    assert api.register("a", record("A")) == 2
    shared.restore(shared.snapshot())
    assert api("GET /subjects/a/versions/1")["id"] == 2


def on_kept_data(tmp_path, **options):
    settings = {"log.dirs": tmp_path / "data"}
    return testing.broker(registry=True, in_process=True, settings=settings, **options)


def test_ids_are_not_reused_after_the_topic_was_deleted_and_the_broker_restarted(tmp_path):
    with on_kept_data(tmp_path) as kafka:
        api = Http(kafka.registry_url)
        assert (api.register("a", record("A")), api.register(":.c:a", record("A"))) == (1, 1)
        delete_topic(kafka)
    with on_kept_data(tmp_path) as kafka:
        api = Http(kafka.registry_url)
        assert (api.register("b", record("B")), api.register(":.c:b", record("B"))) == (2, 2)
        assert api("GET /schemas/ids/1") == 40403


def test_an_edited_seed_does_not_reuse_its_ids_after_the_topic_was_deleted(tmp_path):
    for schema, schema_id in (('"int"', 1), ('"string"', 2)):
        seed = write_seed(tmp_path, [{"subject": "s", "type": "AVRO", "schema": schema}])
        with on_kept_data(tmp_path, seed=seed) as kafka:
            # Not through the registry, whose first request would note the ids too.
            assert json.loads(kafka.records("_schemas")[0].value)["id"] == schema_id
            delete_topic(kafka)


def test_a_reset_and_a_restore_take_back_the_ids_of_a_kept_directory(tmp_path):
    with on_kept_data(tmp_path) as kafka:
        api = Http(kafka.registry_url)
        assert api.register("a", record("A")) == 1
        saved = kafka.snapshot()
        assert api.register("b", record("B")) == 2
        kafka.restore(saved)
        assert api.register("c", record("C")) == 2
        kafka.reset()
        assert api.register("d", record("D")) == 1


def test_the_ids_of_an_earlier_release_are_noted_at_the_first_request(tmp_path):
    with on_kept_data(tmp_path) as kafka:
        fill_topic(kafka, takeover("old"), registration("old", "a", 7))
        assert Http(kafka.registry_url)("GET /subjects") == ["a"]
        delete_topic(kafka)
    with on_kept_data(tmp_path) as kafka:
        assert Http(kafka.registry_url).register("b", record("B")) == 8


@pytest.mark.parametrize("content", ["{", "[]", '{".": "7"}'])
def test_a_damaged_file_of_ids_is_reported_and_the_registry_works(tmp_path, caplog, content):
    with on_kept_data(tmp_path) as kafka:
        assert Http(kafka.registry_url).register("a", record("A")) == 1
        (tmp_path / "data" / "kbroker.schema-ids-checkpoint").write_text(content)
        assert Http(kafka.registry_url).register("b", record("B")) == 2
    assert "kbroker.schema-ids-checkpoint is damaged" in caplog.text


def test_no_id_is_given_while_the_topic_is_lost_and_the_file_of_ids_is_damaged(tmp_path):
    file = tmp_path / "data" / "kbroker.schema-ids-checkpoint"
    with on_kept_data(tmp_path) as kafka:
        assert Http(kafka.registry_url).register("a", record("A")) == 1
        delete_topic(kafka)
    file.write_text("{")
    with on_kept_data(tmp_path) as kafka:
        api = Http(kafka.registry_url)
        assert [api.register("b", record("B")) for _ in range(2)] == [Code.STORE_FAILED] * 2
        assert f"{file} is damaged" in api.message
        file.write_text('{".": 1}')
        assert api.register("b", record("B")) == 2


def test_nothing_is_served_from_a_topic_that_was_replaced_by_an_unfit_one(api, shared):
    api.register("a", record("A"))
    delete_topic(shared)
    shared.create_topics(["_schemas:1"])
    assert api("GET /subjects") == api("GET /subjects") == 50001
    delete_topic(shared)
    assert api.register("b", record("B")) == 2


@pytest.mark.slow
def test_schemas_that_an_unclean_election_has_lost_are_not_served_nor_their_ids_reused():
    settings = {
        "default.replication.factor": 2,
        "min.insync.replicas": 1,
        "broker.session.timeout.ms": 3000,
        "broker.heartbeat.interval.ms": 300,
        "unclean.leader.election.enable": True,
    }
    topics = ["_schemas:1:cleanup.policy=compact"]
    with testing.cluster(topics=topics, settings=settings, registry=True) as kafka:
        api = Http(kafka.registry_url)
        assert api.register("a", record("A")) == 1, api.message
        listed = AdminClient(kafka.client_settings()).list_topics("_schemas", waiting.TIMEOUT_S)
        replicas = listed.topics["_schemas"].partitions[0].replicas
        ahead, behind = (kafka.nodes[each - 1] for each in replicas)
        behind.stop()
        assert api.register("b", record("B")) == 2, api.message
        ahead.kill()
        behind.start()
        waiting.comes_to(lambda: api("GET /subjects"), ["a"], timeout_s=40)
        assert api.register("c", record("C")) == 3, api.message


def test_a_decoder_that_forgets_its_schemas_uses_the_new_meaning_of_an_id(api, shared):
    api.register("a", record(a="int"))
    decoder = Decoder(shared.registry_url)
    assert decoder.decode(b"\0\0\0\0\1*").text == '{"a":21}'
    shared.reset()
    api.register("b", record(b="int"))
    decoder.forget()
    assert decoder.decode(b"\0\0\0\0\1*").text == '{"b":21}'


def test_the_registry_serves_reads_but_fails_writes_while_the_broker_is_down(api, shared):
    api.register("a", record("A"))
    shared.kill()
    assert (api("GET /subjects"), api.register("a", record("A"))) == (["a"], 1)
    assert api.register("b", record("B")) == 50001
    shared.start()
    assert api.register("b", record("B")) == 2


def test_a_second_registry_fences_the_first(api, shared):
    api.register("a", record("A"))
    second = Http(shared._remote.call("start_service", {"service": "registry", "keys": {}})["url"])
    assert second.register("b", record("B")) == 2
    assert api.register("c", record("C")) == 50001
    assert "Another registry" in api.message
    assert second.register("d", record("D")) == 3
    assert b'"c"' not in b"".join(each.key for each in shared.records("_schemas"))


@pytest.mark.parametrize(("is_own", "subjects"), [(True, ["a", "b", "late"]), (False, ["a", "b"])])
def test_a_late_record_in_the_schemas_topic_counts_unless_its_writer_was_fenced(
    api, shared, is_own, subjects
):
    api.register("a", record("A"))
    headers = dict(shared.records("_schemas")[-1].headers) if is_own else {"writer": "replaced"}
    key, value = map(json.dumps, Version("late", 1, 2, Schema("AVRO", '"int"')).record())
    shared.produce("_schemas", [{"key": key, "value": value, "headers": headers}])
    assert api.register("b", record("B")) == len(subjects)
    assert api("GET /subjects") == subjects


def test_no_subject_is_skipped_if_the_topic_is_compacted_while_it_is_loaded(api, shared):
    # The reader has fetched the first run's records before the cleaner removes the later takeovers.
    runs = [[{"gap": 1}, registration(f"run{n}", f"s{n}", n)] for n in (2, 3)]
    first, last = ([takeover(f"run{n}"), registration(f"run{n}", f"s{n}", n)] for n in (1, 4))
    fill_topic(shared, *first, *runs[0], *runs[1], *last)
    assert api("GET /subjects") == ["s1", "s2", "s3", "s4"]


@pytest.mark.parametrize("between", [[], [{"gap": 1}]])
def test_the_late_records_of_a_replaced_writer_stay_void_after_compaction(api, shared, between):
    level = {"keytype": "CONFIG", "subject": None, "magic": 0}, {"compatibilityLevel": "NONE"}
    late = registration("old", "a", 2), registration("old", "late", 3), written_by("old", level)
    fill_topic(shared, takeover("new"), registration("new", "a", 1), *between, *late)
    for _ in range(2):
        assert (api("GET /subjects"), api("GET /subjects/a/versions/1")["id"]) == (["a"], 1)
        assert api("GET /config") == {"compatibilityLevel": "BACKWARD"}
        shared.compact("_schemas")
        shared.restore(shared.snapshot())


def test_a_late_record_before_a_later_takeover_is_void_if_no_offset_is_missing(api, shared):
    late = registration("old", "a", 2), registration("old", "b", 3)
    fill_topic(shared, takeover("new"), *late, takeover("newer"), registration("newer", "b", 1))
    assert (api("GET /subjects"), api("GET /subjects/b/versions/1")["id"]) == (["b"], 1)


def test_the_registry_refuses_a_schemas_topic_that_is_not_compacted(api, shared):
    shared.create_topics(["_schemas:1"])
    assert api.register("a", record()) == 50001
    assert "cleanup.policy=compact" in api.message


def test_invalid_http_requests_to_the_registry_get_http_errors(api):
    assert (api("GET /nothing"), api("PUT /subjects"), api("GET /")) == (404, 405, {})
    assert api.send("PUT", "/config", b"{")["error_code"] == 400
    assert api.send("PUT", "/config", bytes(3 << 20))["error"] == "ContentTooLarge"
    assert api.send("GET", "/", b"", Origin="null")["error"] == "Forbidden"


def test_avro_values_are_decoded_with_their_registered_schemas(api, shared):
    api.register("a%2Fb", record("Day", day={"type": "int", "logicalType": "date"}))
    outer = record(at="Day", raw=["null", "bytes"])
    api.register("outer", outer, references=reference("Day", "a/b"))
    api.register("nulls", {"type": "array", "items": "null"})
    decode = Decoder(shared.registry_url).decode
    assert decode(b"\0\0\0\0\2" + b"\2\2\2\xff").text == '{"at":{"day":"1970-01-02"},"raw":"ÿ"}'
    assert decode(b"plain text") is decode((7).to_bytes(8)) is None
    for rest in (b"\2\2", b"\1\2\2", b"\x09", b"\3\xfe\xff\xff\xff\x7f"):
        with pytest.raises(ValueError, match=f"Cannot decode with schema {rest[0]}"):
            decode(bytes(4) + rest)


@pytest.mark.full
def test_the_registry_keeps_working_when_the_leader_of_its_topic_stops():
    with testing.cluster(registry=True) as kafka:
        api = Http(kafka.registry_url)
        assert api.register("a", record("A")) == 1, api.message
        kafka.nodes[kafka.move_leader("_schemas") - 1].stop()
        assert api.register("b", record("B")) == 2, api.message


def test_the_registry_works_with_an_in_process_broker():
    with testing.broker(registry=True, in_process=True) as kafka:
        assert Http(kafka.registry_url).register("a", record()) == 1


def test_a_value_is_decoded_with_the_guid_or_the_id_in_its_header(api, shared):
    api.register("s", '"int"')
    api.register(":.c:inner", record("Inner", n="int"))
    api.register(":.c:s", record(a="Inner"), references=reference("Inner", "inner"))
    guid = b"\1" + UUID(api("GET /subjects/:.c:s/versions/1")["guid"]).bytes
    decode = Decoder(shared.registry_url).decode
    assert (decode(b"\4", guid).text, decode(b"\4", b"\0\0\0\0\1").text) == ('{"a":{"n":2}}', "2")
    with pytest.raises(ValueError, match="neither a schema id nor a GUID"):
        decode(b"\4", guid[:-1])
    with pytest.raises(ValueError, match="does not have it"):
        decode(b"\4", b"\1" + bytes(16))


@pytest.mark.slow
def test_a_served_request_and_a_decoded_record_each_have_a_budget(api, shared):
    api.register("nulls", array("null"))
    for number in range(4):
        assert api.register("s", branches(300, base=-number), "JSON") == number + 2
    api("PUT /config", compatibility="BACKWARD_TRANSITIVE")
    assert api.register("s", branches(300, -1, base=-4), "JSON") == 40901
    assert "version 4" not in api.message  # each comparison alone would fit
    assert "too complex" in api.message
    with pytest.raises(ValueError, match="schema 1: it is too complex"):
        Decoder(shared.registry_url).decode(b"\0\0\0\0\1" + varint(500_000) + b"\0")


def test_the_registry_names_its_cluster_and_version(api):
    assert len(api("GET /v1/metadata/id")["scope"]["clusters"]["kafka-cluster"]) == 22
    assert api("GET /v1/metadata/version")["commitId"].startswith("kbroker-")
