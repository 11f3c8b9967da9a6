"""The handlers of the REST API, with Avro schemas."""

import json

import pytest

from tests.kbroker.services.registry import costly
from tests.kbroker.services.registry.clients import record, reference

V1, V2 = record(a="int"), record(a="int", b=("string", ""))


def test_a_schema_has_one_id_under_all_subjects_and_spellings(api):
    respelt = {"namespace": "n", **record("R", a={"type": "int"})}
    assert api.register("s", record("n.R", a="int")) == 1
    assert api.register("s", json.dumps(respelt, indent=2)) == 1
    assert api.register("a%2Fb", respelt) == 1
    assert api.register("other", record("m.R", a="int")) == 2
    assert api("GET /subjects/s/versions") == [1]
    assert api("GET /schemas/ids/1/subjects") == ["a/b", "s"]
    assert api("GET /subjects?offset=1&limit=1") == ["other"]
    assert [each["id"] for each in api("GET /schemas?subjectPrefix=o")] == [2]
    assert api("POST /subjects/s", schema=respelt)["version"] == 1


@pytest.mark.parametrize(
    ("request_line", "body", "code"),
    [
        ("GET /subjects/none/versions", {}, 40401),
        ("GET /subjects/s/versions/2", {}, 40402),
        ("GET /subjects/s/versions/0", {}, 42202),
        ("GET /subjects/a%00/versions", {}, 42208),
        ("GET /schemas/ids/2", {}, 40403),
        ("GET /subjects?limit=x", {}, 400),
        ("POST /subjects/s", {"schema": V2}, 40403),
        ("POST /subjects/s", {"schema": '"\ud800"'}, 400),
        ("POST /subjects/s", {"schema": V1, "references": [1]}, 42201),
        ("POST /subjects/s", {"schema": V1, "schemaType": "XML"}, 42201),
        ("POST /subjects/s", {"schema": V1 | {"doc": "x" * 2**20}}, 42209),
        ("POST /subjects/s/versions", {"schema": V2, "id": 7}, 42205),
        ("POST /subjects/s/versions", {"schema": {}, "schemaType": "JSON"}, 40901),
        ("POST /subjects/s/versions", {"schema": V2, "ruleSet": {"domainRules": [{}]}}, 42210),
        ("GET /subjects/:.context:s/versions", {}, 40401),
        ("GET /subjects/:.__GLOBAL:s/versions", {}, 42208),
        ("GET /subjects/:.context:/versions", {}, 42208),
        ("GET /schemas/guids/none", {}, 40403),
        ("POST /subjects/s/versions", {"schema": V2, "version": 3}, 42201),
        ("POST /subjects/s/versions", {"schema": V2, "metadata": {"tags": 1}}, 400),
        ("POST /subjects/s/versions", {"schemaTagsToAdd": [{}]}, 422),
        ("POST /subjects/none/versions", {}, 42201),
        ("POST /compatibility/subjects/none/versions/1", {"schema": V1}, 40402),
        ("POST /compatibility/subjects/s/versions", {"schema": "{"}, 42201),
        ("GET /exporters", {}, 422),
        ("GET /config/s", {}, 40408),
        ("GET /mode/s", {}, 40409),
        ("PUT /config", {"compatibility": "SIDEWAYS"}, 42203),
        ("PUT /config", {"alias": 1}, 400),
        ("PUT /config", {"validateFields": True}, 422),
        ("PUT /mode", {"mode": 1}, 42204),
        ("PUT /mode", {"mode": "IMPORT"}, 42205),
        ("DELETE /subjects/s?permanent=true", {}, 40405),
        ("DELETE /subjects/s/versions/1?permanent=true", {}, 40407),
    ],
)
def test_an_invalid_registry_request_gets_the_expected_error_code(api, request_line, body, code):
    api.register("s", V1)
    assert api(request_line, **body) == code


@pytest.mark.parametrize("kind", ["AVRO", "JSON"])
@pytest.mark.parametrize(
    "text",
    [
        *("", "{", "7", "null", '{"type": "nothing"}', '{"type": "record", "name": 1}'),
        '{"type": "string", "doc": "\\ud800"}',
        '{"type": "string", "maximum": NaN}',
        '{"type": "array", "items": ' * 150 + '{"type": "string"}' + "}" * 150,
        "[" * 100_000,
    ],
    ids=lambda text: text[:30],
)
def test_an_invalid_schema_is_refused(api, kind, text):
    assert api.register("s", text, kind) == 42201


@pytest.mark.parametrize(
    ("level", "accepted"),
    [
        ("NONE", "abcde"),
        ("BACKWARD", "abce"),
        ("BACKWARD_TRANSITIVE", "ace"),
        ("FORWARD", "abde"),
        ("FORWARD_TRANSITIVE", "abd"),
        ("FULL", "abe"),
        ("FULL_TRANSITIVE", "a"),
    ],
)
def test_each_compatibility_level_accepts_only_the_matching_avro_changes(api, level, accepted):
    optional = ("int", 0)
    api.register("s", record(n="int", old="int"))
    api.register("s", record(n="int", old=optional, new=optional))
    candidates = {
        "a": record(n="int", old="int", more=optional),
        "b": record(n="int", old="int", new="int"),
        "c": record(n="long", old="int"),
        "d": record(n="int", old="int", more="int"),
        "e": record(n="int"),
    }
    api("PUT /config/s", compatibility=level)
    check = "POST /compatibility/subjects/s/versions"
    found = [name for name, each in candidates.items() if api(check, schema=each)["is_compatible"]]
    assert "".join(found) == accepted
    assert api.register("s", candidates["d"]) == (3 if "d" in accepted else 40901)


def test_an_unknown_logical_type_is_valid(api):
    assert api.register("s", {"type": "long", "logicalType": "fortnights"}) == 1


def test_a_compatibility_check_that_would_take_too_long_is_refused(api):
    _, reader, writer = costly.COMPARISONS["a union of types with one name"]()
    assert api.register("s", writer) == 1
    assert api.register("s", reader) == 40901
    assert "cannot be decided" in api.message


def test_soft_deleted_schemas_stay_readable_by_id_until_they_are_permanently_deleted(api):
    api.register("s", V1)
    api.register("s", V2)
    api("PUT /config/s", compatibility="FULL")
    assert api("DELETE /subjects/s/versions/latest") == 2
    assert api("DELETE /subjects/s/versions/2") == 40406
    assert api("GET /subjects/s/versions/latest")["version"] == 1
    assert json.loads(api("GET /schemas/ids/2/schema")) == V2
    assert api.register("s", V2) == 2
    assert api("DELETE /subjects/s") == [1, 3]
    assert api("DELETE /subjects/s") == 40404
    assert (api("GET /subjects"), api("GET /subjects?deleted=true")) == ([], ["s"])
    assert api("GET /config/s") == {"compatibilityLevel": "FULL"}
    assert api("DELETE /subjects/s?permanent=true") == [1, 2, 3]
    assert api("GET /config/s") == 40408
    assert api("GET /schemas/ids/2") == 40403
    assert api.register("s", V1) == 3


def test_a_schema_version_that_another_references_cannot_be_deleted(api):
    outer = record("Outer", inner="R")
    assert api.register("outer", outer, references=reference("R", "s")) == 42201
    api.register("s", V1)
    assert api.register("outer", outer, references=reference("R", "s", -1)) == 2
    assert api("GET /schemas/ids/2")["references"] == reference("R", "s")
    assert api("GET /subjects/s/versions/1/referencedby") == [2]
    assert api("DELETE /subjects/s") == 42206
    api("DELETE /subjects/outer")
    assert api("DELETE /subjects/s") == [1]
    assert api("DELETE /subjects/s?permanent=true") == 42206


def test_import_mode_accepts_explicit_ids_and_readonly_mode_refuses_changes(api):
    api("PUT /mode", mode="IMPORT")
    assert api.register("s", V1, id=50, version=4) == 50
    assert api.register("s", V2, id=50) == 42205
    assert api.register("s", V2, id=60, version=4) == 42205
    api("PUT /mode", mode="READONLY")
    assert api.register("s", V2) == api("DELETE /subjects/s") == 42205
    api("PUT /mode/s", mode="READWRITE")
    assert api.register("s", V2) == 51
    assert api("GET /subjects/s/versions") == [4, 5]
    api("PUT /mode", mode="READONLY_OVERRIDE")
    assert api("DELETE /subjects/s") == 42205


def test_force_registers_an_incompatible_schema_but_not_an_invalid_one(api):
    api.register("s", '"int"')
    assert api.register("s", '"string"') == 40901
    assert api("POST /subjects/s/versions?force=true", schema='"string"')["version"] == 2
    assert api("POST /subjects/s/versions?force=true", schema='"nothing"') == 42201


def test_registering_a_deleted_schema_again_keeps_its_newest_deleted_version(api):
    for _ in range(2):
        api.register("s", '"int"')
        api("DELETE /subjects/s")
    assert api.register("s", '"int"') == 1
    assert api("GET /subjects/s/versions?deleted=true") == [2, 3]
    assert [each["version"] for each in api("GET /schemas/ids/1/versions?deleted=true")] == [2, 3]
    for target in ("/schemas/ids/1", "/schemas/ids/1?subject=s"):
        assert (api(f"GET {target}")["version"], api(f"GET {target}")["deleted"]) == (3, False)


def test_an_update_that_changes_nothing_gives_a_subject_no_config(api):
    assert api("PUT /config/s") == api("PUT /config/s", normalize=None) == {}
    assert api("GET /config/s") == 40408


def test_the_referrers_of_the_latest_version_are_those_of_a_deleted_one_only_on_request(api):
    api("PUT /config", compatibility="NONE")
    assert [api.register("s", record("A", a=each)) for each in ("int", "long")] == [1, 2]
    api.register("t", record(a="A"), references=reference("A", "s"))
    api("DELETE /subjects/s/versions/2")
    assert api("GET /subjects/s/versions/latest/referencedby") == [3]
    assert api("GET /subjects/s/versions/latest/referencedby?deleted=true") == []
    assert api("GET /subjects/s/versions/2/referencedby") == []


def test_the_alias_of_a_context_does_not_redirect_the_lookup_of_an_id(api):
    assert api.register(":.c:s", '"int"') == api.register(":.d:s", '"long"') == 1
    api("PUT /config/:.c:", alias=":.d:s")
    assert api("GET /schemas/ids/1?subject=:.c:")["schema"] == '"int"'


@pytest.mark.parametrize(
    ("request_line", "body"),
    [
        ("PUT /config", {"compatibilityPolicy": "LOGICAL"}),
        ("PUT /config", {"compatibilityPolicy": "logical_v3"}),
        ("PUT /config", {"provenanceAlgorithm": "ENABLED"}),
        ("GET /schemas/ids/1?format=logical", {}),
    ],
)
def test_logical_types_and_provenance_are_refused_as_unsupported(api, request_line, body):
    api.register("s", '"int"')
    assert api(request_line, **body) == 422
    assert "support" in api.message
