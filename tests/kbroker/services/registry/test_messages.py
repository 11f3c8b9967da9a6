"""Test suites compare the fixed messages of Confluent's registry, so they are the same here."""

import pytest

from tests.kbroker.services.registry.clients import record, reference

REGISTER = "POST /subjects/s/versions"
SOFT = "was soft deleted.Set permanent=true to delete permanently"
LIVE = "was not deleted first before being permanently deleted"


def rules(*changes):
    rule = {"name": "r", "type": "CEL", "kind": "CONDITION", "mode": "WRITE"}
    return {"ruleSet": {"domainRules": [rule | each for each in changes]}}


@pytest.mark.parametrize(
    ("request_line", "body", "message"),
    [
        ("POST /subjects/s", {}, "Schema not found"),
        ("GET /subjects/s/metadata?key=k&value=v", {}, "Schema not found"),
        ("GET /schemas/ids/9", {}, "Schema 9 not found"),
        ("GET /subjects/x/versions", {}, "Subject 'x' not found."),
        ("DELETE /config/x", {}, "Subject 'x' not found."),
        ("GET /subjects/s/versions/9", {}, "Version 9 not found."),
        ("DELETE /subjects/gone", {}, f"Subject 'gone' {SOFT}"),
        ("DELETE /subjects/gone/versions/1", {}, f"Subject 'gone' Version 1 {SOFT}"),
        ("DELETE /subjects/user?permanent=true", {}, f"Subject 'user' {LIVE}"),
        ("GET /config/s", {}, "Subject 's' does not have subject-level compatibility configured"),
        ("GET /mode/s", {}, "Subject 's' does not have subject-level mode configured"),
        ("GET /subjects/a%00/versions", {}, "The specified subject 'a\0' is not a valid."),
        ("DELETE /contexts/:.c:", {}, "The specified context ':.c:' is not empty."),
        ("DELETE /subjects/:.c:s", {}, "Subject :.c:s in context :.c: is in read-only mode"),
        ("PUT /mode", {"mode": "IMPORT"}, "Cannot import since found existing subjects"),
        (REGISTER, {"id": 7}, "Subject s in context  is not in import mode"),
        (REGISTER, {"version": 7}, "Version is not one more than previous version"),
        (REGISTER, {"schemaType": "XML"}, "Invalid schema type XML"),
        ("POST /subjects/x/versions", {"schema": ""}, "Empty schema"),
        (REGISTER, rules({}, {}), "Found rule with duplicate name 'r'"),
        (REGISTER, rules({"name": "1"}), "Illegal initial character in rule name: 1"),
        (REGISTER, rules({"name": "a b"}), "Illegal character in rule name: a b"),
        (REGISTER, rules({"mode": "UPDOWN"}), "Domain rules can only be WRITE, READ, WRITEREAD"),
        (
            "DELETE /subjects/s",
            {},
            "One or more references exist to the schema "
            "{magic=1,keytype=SCHEMA,subject=s,version=1}.",
        ),
    ],
)
def test_a_refusal_has_confluents_message(api, request_line, body, message):
    for subject in ("s", "gone", ":.c:s"):
        api.register(subject, record(a="int"))
    api.register("user", record("U", r="R"), references=reference("R", "s"))
    api("DELETE /subjects/gone")
    api("PUT /mode/:.c:s", mode="READONLY")
    api(request_line, **{"schema": record(a="long")} | body)
    assert api.message == message
