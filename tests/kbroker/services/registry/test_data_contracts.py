"""GUIDs, metadata, rule sets, aliases, contexts and the config."""

import hashlib
import json
from uuid import UUID

import pytest

from tests.kbroker.services.registry.clients import record, reference

V1, V2 = record(a="int"), record(a="int", b=("string", ""))


def properties(**values):
    return {"properties": values}


def rule(name, **more):
    return {"name": name, "kind": "CONDITION", "mode": "WRITE", "type": "CEL", **more}


def test_the_guid_is_the_md5_of_the_text_references_metadata_and_rules(api):
    api.register("s", V1)
    contract = {
        "metadata": {"sensitive": ["z"], "properties": {"k": "v"}, "tags": {"p": ["B", "A"]}},
        "ruleSet": {"domainRules": [rule("r", expr="e", params={"x": "y"}, disabled=True)]},
    }
    api.register("t", '"int"', references=reference("R", "s"), **contract)
    content = b'"int"' + b"Rs\0\0\0\1" + b"\1pABkvz" + b"\1rCONDITIONWRITECELxye\1"
    guid = str(UUID(bytes=hashlib.md5(content).digest()))
    assert api("GET /subjects/t/versions/1")["guid"] == api("GET /schemas/ids/2")["guid"] == guid
    found = api(f"GET /schemas/guids/{guid}")
    assert (found["schema"], found["schemaType"]) == ('"int"', "AVRO")
    assert api(f"GET /schemas/guids/{guid}/ids") == [{"context": ".", "id": 2}]


def test_a_config_that_was_read_can_be_written_back_and_null_removes_a_field(api):
    api("PUT /config/s", compatibility="FULL", normalize=True)
    assert api("PUT /config/s", **api("GET /config/s")) == {
        "compatibility": "FULL",
        "normalize": True,
    }
    api("PUT /config/s", normalize=None)
    assert api("GET /config/s") == {"compatibilityLevel": "FULL"}


@pytest.mark.parametrize(("context", "scope"), [("", ""), (":.c:", "/:.c:")])
def test_a_config_inherits_each_field_that_it_lacks_except_the_alias(api, context, scope):
    api("PUT /config/:.__GLOBAL:", compatibility="NONE", normalize=True, compatibilityGroup="a")
    api(f"PUT /config{scope}", normalize=False, compatibilityGroup="b", alias="other")
    api(f"PUT /config/{context}s", compatibilityGroup="c")
    assert api(f"GET /config/{context}s?defaultToGlobal=true") == {
        "compatibilityLevel": "NONE",
        "normalize": False,
        "compatibilityGroup": "c",
    }
    assert api(f"GET /config{scope}?defaultToGlobal=true")["alias"] == "other"


def test_another_context_does_not_inherit_the_config_of_the_default_context(api):
    api("PUT /config", compatibility="NONE")
    api("PUT /config/:.c:s", normalize=True)
    assert api("GET /config/:.c:s?defaultToGlobal=true")["compatibilityLevel"] == "BACKWARD"


def test_a_subject_that_sets_only_normalize_keeps_the_global_level(api):
    api("PUT /config", compatibility="FULL_TRANSITIVE")
    api("PUT /config/s", normalize=True)
    assert (api.register("s", V1), api.register("s", record())) == (1, 40901)


@pytest.mark.parametrize("layer", ["default", "override"])
def test_a_subject_that_sets_only_its_level_keeps_the_global_rules_and_metadata(api, layer):
    rules, metadata = {"domainRules": [rule("r", disabled=False)]}, properties(owner="a")
    api("PUT /config", **{f"{layer}RuleSet": rules, f"{layer}Metadata": metadata})
    api("PUT /config/s", compatibility="NONE")
    found = api("POST /subjects/s/versions", schema=V1)
    assert (found["ruleSet"], found["metadata"]) == (rules, metadata)


def test_a_known_schema_can_be_registered_again_in_readonly_mode(api):
    api.register("s", V1)
    api("PUT /mode", mode="READONLY")
    assert [api.register("s", V1), api.register("s", V2), api.register("t", V1)] == [
        1,
        42205,
        42205,
    ]


def test_import_mode_erases_soft_deleted_versions(api):
    api.register("s", V1)
    api("DELETE /subjects/s")
    api("PUT /mode", mode="IMPORT")
    assert api.register("t", V2, id=1) == 1


def test_setting_import_mode_again_keeps_the_imported_schemas(api):
    api("PUT /mode", mode="IMPORT")
    api.register("s", V1, id=7)
    assert api("PUT /mode", mode="IMPORT") == {"mode": "IMPORT"}
    assert api("GET /subjects/s/versions") == [1]


def test_registering_a_deleted_schema_again_keeps_older_versions_only_for_a_referrer(api):
    for subject in ("used", "unused"):
        api.register(subject, V1)
    api.register("outer", record("O", r="R"), references=reference("R", "used"))
    api("DELETE /subjects/outer")
    for subject in ("used", "unused") * 2:
        api(f"DELETE /subjects/{subject}")
        assert api.register(subject, V1) == 1
    assert api("GET /subjects/used/versions?deleted=true") == [1, 2, 3]
    assert api("GET /subjects/unused/versions?deleted=true") == [2, 3]


def test_a_subject_keeps_its_config_until_its_last_version_is_erased(api):
    api.register("s", V1)
    api.register("s", V2)
    api("PUT /config/s", compatibility="FULL")
    api("DELETE /subjects/s")
    api("DELETE /subjects/s/versions/1?permanent=true")
    assert api("GET /config/s") == {"compatibilityLevel": "FULL"}
    api("DELETE /subjects/s/versions/2?permanent=true")
    assert api("GET /config/s") == 40408


def test_other_rules_make_a_new_version_of_the_same_text(api):
    ids = [api.register("s", V1, ruleSet={"domainRules": [rule(name)]}) for name in "aba"]
    assert ids == [1, 2, 1]


def test_normalize_does_not_apply_in_import_mode(api):
    api("PUT /mode", mode="IMPORT")
    schema = {"type": "string", "title": "t"}
    api("POST /subjects/s/versions?normalize=true", schema=schema, schemaType="JSON", id=7)
    assert api("GET /schemas/ids/7/schema") == '{"type":"string","title":"t"}'


def test_the_first_reference_wins_if_two_versions_have_one_name(api):
    api.register("s", V1)
    api.register("s", V2)
    api.register("middle", record("M", r="R"), references=reference("R", "s", 1))
    both = reference("R", "s", 2) + reference("M", "middle")
    assert api.register("outer", record("O", r="R", m="M"), references=both) == 4
    assert api("POST /subjects/outer", schema=record("O", r=V2, m=record("M", r="R")))["id"] == 4


def test_a_verbose_check_reports_an_invalid_schema_as_incompatible(api):
    found = api("POST /compatibility/subjects/s/versions?verbose=true", schema="{")
    assert not found["is_compatible"]
    assert found["messages"][0].startswith("Invalid schema")


def test_metadata_gives_a_schema_another_id_and_later_versions_inherit_it(api):
    api.register("s", V1)
    assert api("POST /subjects/s/versions", metadata=properties(owner="a"))["id"] == 2
    assert [api.register("s", each) for each in (V2, V2, V1)] == [3, 3, 1]
    assert api("POST /subjects/s", schema=V2)["metadata"] == properties(owner="a")
    assert api("GET /subjects/s/metadata?key=owner&value=a")["version"] == 3
    assert api("GET /subjects/s/metadata?key=owner&value=a&key=x&value=y") == 40403


def test_the_defaults_and_overrides_of_the_config_are_merged_around_a_schemas_own(api):
    api(
        "PUT /config/s",
        defaultMetadata=properties(a="default", b="default"),
        overrideMetadata=properties(c="override"),
        defaultRuleSet={"domainRules": [rule("x", expr="default"), rule("y", expr="default")]},
        overrideRuleSet={"domainRules": [rule("z", expr="override")]},
    )
    rules = {"domainRules": [rule("z", expr="own"), rule("x", expr="own")]}
    own = {"metadata": properties(b="own", c="own"), "ruleSet": rules}
    assert api.register("s", V1, **own) == api.register("s", V1, **own) == 1
    found = api("GET /subjects/s/versions/latest")
    assert found["version"] == 1
    assert found["metadata"] == properties(a="default", b="own", c="override")
    merged = [(each["name"], each["expr"]) for each in found["ruleSet"]["domainRules"]]
    assert merged == [("y", "default"), ("x", "own"), ("z", "override")]


@pytest.mark.parametrize(
    "rules",
    [
        [rule("r"), rule("r")],
        [rule("1r")],
        [rule("r" * 65)],
        [rule("r", mode="UPGRADE")],
        [rule("r", kind="OTHER")],
        [rule("r", type=None)],
    ],
)
def test_an_invalid_rule_set_is_refused(api, rules):
    assert api.register("s", V1, ruleSet={"domainRules": rules}) == 42210
    assert api("PUT /config", defaultRuleSet={"domainRules": rules}) == 42210


def test_an_explicit_version_is_recorded_in_the_metadata_and_ignored_in_lookups(api):
    api.register("s", V1)
    assert api.register("s", V1, version=2) == api.register("s", V1, version=-1) == 2
    assert api.register("s", V2) == api.register("s", V2) == 3
    assert api("POST /subjects/s", schema=V2)["metadata"] == {
        "properties": {"confluent:version": "3"}
    }


def test_compatibility_is_checked_only_within_a_compatibility_group(api):
    api("PUT /config/s", compatibilityGroup="major")
    api.register("s", '"int"', metadata=properties(major="1"))
    assert api.register("s", '"string"', metadata=properties(major="2")) == 2
    assert api.register("s", '"bytes"', metadata=properties(major="1")) == 40901


def test_an_alias_stands_for_its_subject_except_in_the_config(api):
    api("PUT /config/short", alias="s")
    api.register("short", V1)
    assert api("GET /subjects") == ["s"]
    assert api("GET /subjects/short/versions/1")["subject"] == "s"
    assert api("DELETE /config/short")["alias"] == "s"
    assert api("GET /subjects/short/versions") == 40401


def test_each_context_has_its_own_subjects_ids_and_references(api):
    api.register("s", '"int"')
    assert api("POST /contexts/.c/subjects/s/versions", schema=V1)["id"] == 1
    assert api.register(":.c:outer", record("O", r="R"), references=reference("R", "s")) == 2
    assert api("GET /contexts") == [".", ".c"]
    assert api("GET /subjects") == [":.c:outer", ":.c:s", "s"]
    assert api("GET /contexts/c/subjects") == [":.c:outer", ":.c:s"]
    assert api("GET /subjects?subjectPrefix=s") == ["s"]
    assert api("GET /schemas/ids/1/schema") == '"int"'
    assert json.loads(api("GET /schemas/ids/1/schema?subject=:.c:")) == V1
    assert api("GET /schemas/ids/2") == 40403
    assert (api("DELETE /subjects/:.c:s"), api("DELETE /subjects/s")) == (42206, [1])


def test_a_subject_without_a_context_is_also_searched_in_the_other_contexts(api):
    api.register("other", '"int"')
    api.register(":.c:s", V1)
    assert api("GET /schemas/ids/1?subject=s")["subject"] == ":.c:s"
    assert api("GET /subjects/s/versions/1")["subject"] == ":.c:s"
    assert api("POST /subjects/s", schema=V1)["subject"] == ":.c:s"
    assert api("POST /subjects/:.d:s", schema=V1) == 40401


def test_a_context_takes_its_settings_from_the_global_context_not_the_default_one(api):
    api("PUT /mode", mode="READONLY")
    assert api.register(":.c:s", '"int"') == 1
    api("PUT /config/:.__GLOBAL:", compatibility="NONE")
    assert api.register(":.c:s", '"string"') == 2
    api("PUT /contexts/.c/config", compatibility="FULL")
    assert api.register(":.c:s", '"int"', metadata=properties(a="b")) == 40901


def test_only_an_empty_context_can_be_deleted(api):
    api.register(":.c:s", V1)
    api("DELETE /subjects/:.c:s")
    assert (api("DELETE /contexts/.c"), api("DELETE /contexts/.")) == (42211, 42205)
    api("DELETE /subjects/:.c:s?permanent=true")
    api("DELETE /contexts/.c")
    assert api("GET /contexts") == ["."]


def test_an_avro_schema_with_its_references_inline_finds_the_version_that_has_references(api):
    api.register("s", V1)
    api.register("outer", record("O", r="R"), references=reference("R", "s"))
    assert api("POST /subjects/outer", schema=record("O", r=V1))["id"] == 2
    assert api("POST /subjects/outer", schema=record("O", r=V2)) == 40403


def test_a_json_schema_with_reordered_keys_is_another_schema(api):
    api.register("s", {"type": "string", "title": "t"}, "JSON")
    reordered = {"title": "t", "type": "string"}
    assert api("POST /subjects/s", schema=reordered, schemaType="JSON") == 40403
    assert api.register("s", reordered, "JSON") == 2


def test_avro_defaults_are_not_checked_with_validate_new_schemas_off(api):
    wrong = record(a=("string", None))
    assert api.register("s", wrong) == 42201
    api("PUT /config", validateNewSchemas=False)
    assert api.register("s", wrong) == 1
    assert api.register("t", record(**{"a-b": "int"})) == 42201


def test_a_new_schema_cannot_refer_to_a_deleted_version(api):
    api.register("s", V1)
    api("DELETE /subjects/s")
    assert api.register("outer", record("O", r="R"), references=reference("R", "s")) == 42201
