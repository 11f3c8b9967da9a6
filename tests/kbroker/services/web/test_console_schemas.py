"""The console's calls for schemas, against a registry that needs a login."""

import json
from urllib.parse import quote

import pytest

from kbroker.harness.control.errors import ControlError, InvalidArgument
from kbroker.services.registry.decoding import Decoder
from kbroker.services.web.console import schemas
from kbroker.services.web.console.app import Console

from .calls import call_of
from .serving import fetch, started

SUBJECT = "a/b ?ë-value"
OPTIONAL = {"name": "note", "type": "string", "default": ""}
REQUIRED = {"name": "total", "type": "int"}


def draft(*fields):
    return {"schema": json.dumps({"type": "record", "name": "Order", "fields": fields})}


@pytest.fixture(scope="module")
def served():
    options = ["--listen=127.0.0.1:0", "--console", "--registry=0"]
    with started("serve", *options, KBROKER_REGISTRY_LOGIN="app:secret") as found:
        yield found


@pytest.fixture(scope="module")
def call(served):
    url = served["KBROKER_CONSOLE_URL"]
    token = {"Authorization": f"Bearer {url.partition('#token=')[2]}"}

    def call(name, status=200, **fields):
        response = fetch(url, f"/api/{name}", json.dumps(fields), **token)
        assert response[0] == status, response
        return json.loads(response[1])

    for fields in ([], [OPTIONAL], [OPTIONAL, OPTIONAL | {"name": "city"}]):
        call("schemas.register", subject=SUBJECT, draft=draft(*fields))
    return call


@pytest.mark.slow
def test_a_version_is_compared_with_the_one_before_it_or_a_chosen_one(call):
    def added(**fields):
        found = call("schemas.describe", subject=SUBJECT, **fields)
        return [line.split('"')[3] for line in found["differences"] if '+      "name' in line]

    assert added() == ["city"]
    assert added(version=2) == ["note"]
    assert added(against=1) == ["note", "city"]
    first = call("schemas.describe", subject=SUBJECT, version=1)
    assert (first["versions"], first["type"], first["differences"]) == ([1, 2, 3], "AVRO", None)


def test_a_check_gives_the_verdict_and_registers_nothing(call):
    assert call("schemas.check", subject=SUBJECT, draft=draft(OPTIONAL))["result"] == "compatible"
    assert call("schemas.check", subject=SUBJECT, draft={"schema": "{"})["result"] == "invalid"
    verdict = call("schemas.check", subject=SUBJECT, draft=draft(REQUIRED))
    assert verdict["result"] == "incompatible"
    assert "total" in str(verdict["reasons"])
    refusal = call("schemas.register", 409, subject=SUBJECT, draft=draft(REQUIRED))
    assert "total" in refusal["message"]
    assert call("schemas", search="Ë")["rows"][0]["version"] == 3


def test_setting_a_level_changes_only_that_subject(call):
    call("schemas.register", subject="free", draft=draft())
    call("schemas.level", subject="free", level="NONE")
    call("schemas.level", 400, subject="", level="NONE")
    page = call("schemas")
    assert {row["subject"]: row["level"] for row in page["rows"]} == {SUBJECT: None, "free": "NONE"}
    assert page["default_level"] == "BACKWARD"


def test_the_console_needs_the_login_of_another_registry(served, call, monkeypatch):
    def describe(url):
        console = Console(None, registry=Decoder(url).request)
        return call_of(console, "schemas.describe", subject=SUBJECT)

    url = served["SCHEMA_REGISTRY_URL"]
    with pytest.raises(ControlError, match="USER:PASSWORD"):
        describe(url)
    monkeypatch.setattr(schemas, "DIFF_LINES_MAX", 3)
    found = describe(url.replace("//", "//app:secret@"))
    assert (found["version"], found["differences"]) == (3, None)
    assert "not compared" in found["warnings"][0]


@pytest.mark.slow
def test_the_console_command_lists_the_subjects_at_its_registry_url(served, call):
    registry = served["SCHEMA_REGISTRY_URL"].replace("//", "//app:secret@")
    options = [f"--bootstrap={served['KAFKA_BOOTSTRAP_SERVERS']}", f"--registry-url={registry}"]
    with started("console", *options, ready="url") as found:
        token = {"Authorization": f"Bearer {found['url'].partition('#token=')[2]}"}
        page = json.loads(fetch(found["url"], "/api/schemas", "", **token)[1])
        assert page["rows"][0]["subject"] == SUBJECT
        assert fetch(found["url"], "/api/schemas.register", "")[0] == 401


@pytest.mark.parametrize("subject", ["", ".", "..", ":.:", ":.", ":.team:", ":.__GLOBAL:", ":*:"])
def test_a_name_that_would_address_more_than_one_subject_is_not_sent(subject):
    console = Console(None, registry=lambda *request: pytest.fail(f"Sent {request}"))
    with pytest.raises(InvalidArgument, match="subject"):
        call_of(console, "schemas.level", subject=subject, level="NONE")


def answering(responses):
    """Return a console whose registry has these responses by path, and 404 for other paths."""
    responses = {"/config": {"compatibilityLevel": "FULL"}, **responses}

    def request(_method, path, _body):
        return (200, responses[path]) if path in responses else (404, {})

    return Console(None, registry=request)


def test_a_subject_that_cannot_be_addressed_is_listed_without_details():
    latest = {"/subjects/%3A.team%3Aa/versions/latest": {"version": 4}}
    page = call_of(answering({"/subjects": ["..", ":.team:a", "deleted"], **latest}), "schemas")
    assert [(row["subject"], row.get("version")) for row in page["rows"]] == [
        ("..", None),
        (":.team:a", 4),
    ]


def test_numbers_keep_their_digits_and_changed_references_are_differences():
    schema = '{"enum":[99999999999999999999.99,1.50,1E+400,-7,"\\"2.0"]}'
    first = {"version": 1, "schema": schema}
    second = first | {"version": 2, "references": [{"name": "a", "subject": "b", "version": 1}]}
    path = "/subjects/s/versions"
    console = answering({path: [1, 2], f"{path}/1": first, f"{path}/latest": second})
    found = call_of(console, "schemas.describe", subject="s")
    assert "".join(found["text"].split()) == schema
    assert found["differences"][-1].startswith('+reference: {"name": "a"')


def described(responses, subject="s", **latest):
    """Describe a subject whose second version has the fields `latest`."""
    path, first = f"/subjects/{quote(subject)}/versions", {"version": 1, "schema": '"int"'}
    second = first | {"version": 2, **latest}
    console = answering({path: [1, 2], f"{path}/1": first, f"{path}/latest": second, **responses})
    return call_of(console, "schemas.describe", subject=subject)


DEFAULT_MODE, GLOBAL_MODE = "/mode?defaultToGlobal=true", "/mode/%3A.__GLOBAL%3A"
TEAM_MODE = "/mode/%3A.team%3A?defaultToGlobal=true"


@pytest.mark.parametrize(
    ("subject", "modes", "mode", "is_own"),
    [
        ("s", {}, None, False),
        ("s", {DEFAULT_MODE: "READONLY"}, "READONLY", False),
        ("s", {DEFAULT_MODE: "READONLY", "/mode/s": "READWRITE"}, "READWRITE", True),
        ("s", {DEFAULT_MODE: "READONLY_OVERRIDE", "/mode/s": "IMPORT"}, "READONLY_OVERRIDE", False),
        ("s", {GLOBAL_MODE: "READONLY_OVERRIDE", "/mode/s": "IMPORT"}, "READONLY_OVERRIDE", False),
        (":.team:s", {DEFAULT_MODE: "READONLY", TEAM_MODE: "IMPORT"}, "IMPORT", False),
    ],
)
def test_a_subject_has_the_mode_that_is_in_effect(subject, modes, mode, is_own):
    found = described({path: {"mode": each} for path, each in modes.items()}, subject)
    assert (found["mode"], found["has_own_mode"], found["warnings"]) == (mode, is_own, [])


def test_subjects_are_listed_with_a_warning_if_the_login_may_not_read_modes():
    def request(_method, path, _body):
        return (403, {"message": "denied"}) if "mode" in path else (200, responses[path])

    responses = {"/subjects": [], "/config?defaultToGlobal=true": {"normalize": False}}
    page = call_of(Console(None, registry=request), "schemas")
    assert (page["mode"], page["has_own_mode"]) == (None, False)
    assert page["warnings"] == [
        "Cannot show the mode. The registry responded with HTTP 403: denied"
    ]


def test_metadata_and_rules_are_shown_and_compared_without_sensitive_values():
    metadata = {
        "properties": {"owner": "shop", "password": "secret"},
        "tags": {"Order.card": ["PCI", "PII"]},
        "sensitive": ["password"],
    }
    rules = {"domainRules": [{"name": "positive", "expr": "message.total > 0"}], "enableAt": "ALL"}
    found = described({}, metadata=metadata, ruleSet=rules)
    assert found["metadata"] == [
        {"kind": "property", "name": "owner", "value": "shop"},
        {"kind": "property", "name": "password", "value": None},
        {"kind": "tags", "name": "Order.card", "value": "PCI, PII"},
    ]
    assert found["rules"] == [{"phase": "domain", "name": "positive", "expr": "message.total > 0"}]
    added = [line.partition(":")[0] for line in found["differences"] if line.startswith("+")]
    assert added == ["+property owner", "+property password", "+tags Order.card", "+rule"]
    assert "secret" not in json.dumps(found)


@pytest.mark.slow
def test_the_rules_of_each_phase_are_listed():
    phases = ["migration", "domain", "encoding"]
    found = described({}, ruleSet={f"{each}Rules": [{"name": each}] for each in phases})
    assert found["rules"] == [{"phase": each, "name": each} for each in phases]
