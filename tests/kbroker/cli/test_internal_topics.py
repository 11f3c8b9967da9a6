"""`kbroker topics` treats a schema registry's topic as internal, although brokers do not."""

import pytest
from confluent_kafka import TopicCollection
from confluent_kafka.admin import AdminClient

from kbroker.compat.kit.waiting import TIMEOUT_S
from kbroker.testing import broker


@pytest.fixture
def served():
    with broker(topics=("orders", "_schemas")) as kafka:
        yield kafka


def test_the_schemas_topic_is_listed_as_internal_and_the_protocol_calls_it_ordinary(
    terminal, served
):
    for action in ("list", "describe"):
        assert [each["name"] for each in terminal.run_json("topics", action)] == ["orders"]
        found = terminal.run_json("topics", action, "--internal")
        assert {each["name"]: each["internal"] for each in found}["_schemas"] is True
    admin = AdminClient({"bootstrap.servers": served.bootstrap})
    described = admin.describe_topics(TopicCollection(["_schemas"]))
    assert described["_schemas"].result(TIMEOUT_S).is_internal is False


def test_at_a_terminal_an_internal_topic_is_deleted_only_after_a_yes(terminal, monkeypatch):
    monkeypatch.setattr("kbroker.system.streams.is_terminal", lambda _stream: True)
    monkeypatch.setattr("sys.stderr.isatty", lambda: True)
    for typed in ("", "\n", "no\n"):
        error = terminal.run("topics", "delete", "orders", "_schemas", typed=typed, status=1)
        assert "can no longer be decoded" in error
        assert "Nothing was deleted" in error
    deleted = terminal.run("topics", "delete", "orders", "_schemas", typed="y\n")
    assert deleted == "Deleted orders.\nDeleted _schemas.\n"


def test_a_script_deletes_an_internal_topic_and_is_told_what_is_lost(terminal):
    output, errors = terminal.run_with_errors("topics", "delete", "_schemas")
    assert output == "Deleted _schemas.\n"
    assert "loses all subjects" in errors
