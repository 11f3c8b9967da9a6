"""Whatever encodes JSON refuses a field that a rule of the config would encrypt."""

import json

import pytest

from kbroker import testing
from kbroker.cli import main
from kbroker.harness.control.errors import InvalidArgument
from tests.kbroker.services.registry.clients import Http
from tests.kbroker.services.registry.shop import write_seed
from tests.kbroker.services.web import serving

FIELD = {"name": "ssn", "type": "string", "confluent:tags": ["PII"]}
PERSON = {"type": "record", "name": "Person", "fields": [FIELD]}
RULES = {"domainRules": [{"name": "hide", "type": "ENCRYPT", "tags": ["PII"]}]}
LINE = {"subject": "people-value", "type": "AVRO", "schema": PERSON}
RECORD = {"topic": "people", "value": {"ssn": "123"}}


def started(tmp_path, *lines):
    options = {"seed": write_seed(tmp_path, lines), "settings": {"log.dirs": tmp_path / "data"}}
    return testing.broker(registry=True, in_process=True, **options)


def test_produce_and_a_test_store_nothing_in_the_clear_under_the_global_rules(tmp_path, capfd):
    (tmp_path / "input").write_text(json.dumps(RECORD["value"]))
    with started(tmp_path, {"topic": "people"}) as kafka:
        api = Http(kafka.registry_url)
        api("PUT /config", defaultRuleSet=RULES)
        api("PUT /config/people-value", compatibility="NONE")
        api.register("people-value", PERSON)
        options = [f"--bootstrap={kafka.bootstrap}", f"--registry-url={kafka.registry_url}"]
        assert main(["produce", "people", "--encode", f"--file={tmp_path}/input", *options]) == 1
        assert "rule 'hide'" in capfd.readouterr().err
        with pytest.raises(InvalidArgument, match="rule 'hide'"):
            kafka.produce("people", [{"value": RECORD["value"]}])
        assert kafka.records("people") == []


def test_a_seed_that_sets_the_level_stores_nothing_in_the_clear_under_the_global_rules(tmp_path):
    with started(tmp_path) as kafka:
        Http(kafka.registry_url)("PUT /config", overrideRuleSet=RULES)
    with (
        pytest.raises(testing.BrokerFailed, match="rule 'hide'"),
        started(tmp_path, LINE | {"compatibility": "NONE"}, RECORD),
    ):
        pass


def test_a_seed_with_conflicting_exported_versions_leaves_the_rules_of_their_subject(tmp_path):
    with started(tmp_path) as kafka:
        Http(kafka.registry_url)("PUT /config/people-value", defaultRuleSet=RULES)
    with started(tmp_path, LINE | {"id": 7, "schema": '"int"'}, LINE | {"id": 8}) as kafka:
        config = Http(kafka.registry_url)("GET /config/people-value")
    assert (config["compatibilityLevel"], "defaultRuleSet" in config) == ("BACKWARD", True)


def test_a_version_that_lacks_the_rules_gets_them_when_it_is_registered_again(api):
    api("PUT /config/s", compatibility="FULL")
    api.register("s", PERSON)
    api("PUT /config", defaultRuleSet=RULES)
    found = api("POST /subjects/s/versions", schema=PERSON)
    assert (found["version"], found["ruleSet"]["domainRules"][0]["name"]) == (2, "hide")


@pytest.mark.slow
def test_the_console_stores_nothing_in_the_clear_under_the_global_rules():
    serve = "serve", "--listen=127.0.0.1:0", "--registry=0", "--console=0", "--topic=people"
    with serving.started(*serve) as found:
        api, url = Http(found["SCHEMA_REGISTRY_URL"]), found["KBROKER_CONSOLE_URL"]
        api("PUT /config", defaultRuleSet=RULES)
        api("PUT /config/people-value", compatibility="NONE")
        api.register("people-value", PERSON)
        form = {"record": ["k", json.dumps(RECORD["value"])], "value_subject": "people-value"}
        body, login = json.dumps({"topic": "people", **form}), url.partition("#token=")[2]
        response = serving.fetch(url, "/api/records.produce", body, Authorization=f"Bearer {login}")
    assert "rule 'hide'" in json.loads(response[1])["message"]
