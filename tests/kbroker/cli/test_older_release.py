"""Commands, the console and the test operations, with brokers that respond as 3.9."""

import pytest

from kbroker import testing
from tests.kbroker.services.web.serving import SMALL, Served, fetch, started

from .release_3_9 import AUTHORIZER, use_all_commands, use_the_console


def test_the_commands_and_the_console_work_or_say_what_the_release_lacks(shell, monkeypatch):
    with testing.broker(settings={"kbroker.release": "3.9", **AUTHORIZER}) as kafka:
        monkeypatch.setenv("KAFKA_BOOTSTRAP_SERVERS", kafka.bootstrap)
        use_all_commands(lambda words, typed, status: shell.run(*words, typed=typed, status=status))
        use_the_console(kafka.host, kafka.port)


def test_snapshots_the_clock_compaction_and_the_checker_work(shell):
    topics = ["aging:1:retention.ms=60000", "state:1:cleanup.policy=compact"]
    with testing.broker(topics, {"kbroker.release": "3.9"}, secure=True, check=True) as kafka:
        kafka.produce("aging", ["old"])
        kafka.produce("state", [{"key": "k", "value": each} for each in "ab"])
        saved = kafka.snapshot()
        kafka.clock.advance(3600)
        kafka.compact("state")
        assert [len(kafka.records(each)) for each in ("aging", "state")] == [0, 1]
        kafka.restore(saved)
        assert [len(kafka.records(each)) for each in ("aging", "state")] == [1, 2]
        kafka.reset()
        assert (kafka.records("state"), kafka.findings(), kafka.groups()) == ([], [], {})


@pytest.mark.slow
def test_serve_offers_the_registry_and_the_metrics():
    options = ["--as=3.9", "--port=0", "--metrics=0", "--control=0", "--registry=0", SMALL]
    with started("serve", *options) as variables:
        served = Served(variables)
        served.control("produce", topic="t", records=["a", "b"])
        assert served.total("messagesin_total", topic="t") == 2
        assert served.total("current_offset", topic="t") == 2
        body, json = '{"schema": "\\"int\\""}', {"Content-Type": "application/json"}
        url = variables["SCHEMA_REGISTRY_URL"]
        assert fetch(url, "/subjects/s/versions", body, **json)[0] == 200


def test_a_cluster_fails_over_and_its_status_shows_the_dead_broker_as_fenced(shell):
    with testing.cluster(3, ["t:1"], {"kbroker.release": "3.9"}) as kafka:
        kafka.produce("t", ["before"])
        kafka.move_leader("t", to=3)
        kafka.kill(3)
        kafka.produce("t", ["after"])
        assert [each.value for each in kafka.records("t")] == [b"before", b"after"]
        status = shell.run_json("cluster", "status", "--bootstrap", kafka.bootstrap)
    assert [(each["fenced"], each["port"] is None) for each in status["brokers"]] == [
        (False, False),
        (False, False),
        (True, True),
    ]
