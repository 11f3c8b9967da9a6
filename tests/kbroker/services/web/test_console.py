"""The calls of the console, and its guards. tests/interop/web has the pages."""

import json
from base64 import b64decode
from dataclasses import replace
from functools import partial

import pytest
from confluent_kafka import Consumer, TopicPartition

from kbroker import testing
from kbroker.client.cluster import connect
from kbroker.client.errors import ClientError
from kbroker.harness.control.errors import ControlError
from kbroker.services.web.console import scan
from kbroker.services.web.console.app import Console
from tests.kbroker.harness.control.clients import TIMEOUT_S, Clients, send

from .calls import call_of, decoded, open_numeric
from .serving import fetch, started

COUNT = 300
FIRST_MS = 1_700_000_000_000


@pytest.fixture(scope="module")
def kafka():
    with testing.broker(["numbers:3:retention.ms=-1"]) as broker:
        # Unevenly spread, so that equal shares of each partition would be out of order.
        records = [
            {"value": f"n{n}", "partition": min(n % 7, 2), "timestamp": FIRST_MS + n}
            for n in range(COUNT)
        ]
        broker.produce("numbers", records)
        yield broker


@pytest.fixture
def console(kafka, monkeypatch):
    monkeypatch.setattr(scan, "SCAN_S", TIMEOUT_S)
    monkeypatch.setattr("kbroker.services.web.console.context.OPTIONAL_TIMEOUT_S", TIMEOUT_S)
    return Console(partial(connect, [(kafka.host, kafka.port)], open_numeric))


@pytest.fixture
def call(console):
    return partial(call_of, console)


def values(page):
    return [b64decode(row["value"]["base64"]).decode() for row in page["rows"]]


def read_all(call, topic="numbers", **fields):
    found, rest = [], None
    for _ in range(COUNT):
        page = call("records", topic=topic, rest=rest, **fields)
        found += values(page)
        if not (rest := page["rest"]):
            return found
    raise AssertionError("the pages do not end")


@pytest.mark.parametrize(
    ("fields", "numbers"),
    [
        ({}, range(COUNT)[::-1]),
        ({"start": "oldest"}, range(COUNT)),
        ({"start": "time", "at": FIRST_MS + 123}, range(123, COUNT)),
        ({"start": "time", "at": FIRST_MS + COUNT}, []),
        ({"start": "offset", "at": 3, "partition": 1}, range(22, COUNT, 7)),
        ({"search": "N4"}, [*range(49, 39, -1), 4]),
    ],
)
def test_record_pages_contain_each_record_once_in_timestamp_order(call, fields, numbers):
    assert read_all(call, **fields) == [f"n{n}" for n in numbers]


@pytest.mark.parametrize("start", ["newest", "oldest"])
@pytest.mark.parametrize("limit", [("SCAN_S", 0), ("MERGED_MAX", 2), ("WINDOW_MIN", 100)])
def test_paging_loses_no_record_when_a_scan_hits_its_limits(call, monkeypatch, start, limit):
    monkeypatch.setattr(scan, *limit)
    assert sorted(read_all(call, start=start)) == sorted(f"n{n}" for n in range(COUNT))


@pytest.mark.parametrize(("start", "first"), [("oldest", 1), ("newest", range(1, COUNT, 7)[-1])])
def test_a_window_that_takes_too_long_ends_after_one_record(call, monkeypatch, start, first):
    monkeypatch.setattr(scan, "SCAN_S", 0)
    monkeypatch.setattr(scan, "WINDOW_S", 0)
    assert values(call("records", topic="numbers", start=start, partition=1)) == [f"n{first}"]
    found = read_all(call, start=start, partition=1)
    assert sorted(found) == sorted(f"n{n}" for n in range(1, COUNT, 7))


def test_paging_loses_no_record_when_a_scan_window_is_larger_than_a_page(call, monkeypatch):
    monkeypatch.setattr(scan, "WINDOW_MIN", 100)
    assert read_all(call, partition=2) == [f"n{n}" for n in range(COUNT)[::-1] if n % 7 >= 2]


def test_a_record_page_warns_if_it_omits_partitions(call, monkeypatch):
    assert call("records", topic="numbers")["warnings"] == []
    monkeypatch.setattr(scan, "MERGED_MAX", 2)
    assert "only some partitions" in call("records", topic="numbers")["warnings"][0]


def test_tailing_a_topic_skips_to_the_newest_records_and_reports_how_many_it_skipped(call, kafka):
    kafka.produce("tailed", ["old"])
    ends = call("records", topic="tailed")["ends"]
    kafka.produce("tailed", [str(n) for n in range(1000)])

    page = call("records.tail", topic="tailed", ends=ends)

    assert (values(page), page["skipped"]) == ([str(n) for n in range(999, 799, -1)], 800)
    assert call("records.tail", topic="tailed", ends=page["ends"])["rows"] == []
    call("topics.delete", topic="tailed")
    kafka.produce("tailed", ["again"])
    again = call("records.tail", topic="tailed", ends=page["ends"])
    assert (page["is_rewound"], again["is_rewound"]) == (False, True)
    assert again["topic_id"] != page["topic_id"]


def test_the_record_list_truncates_a_large_value_but_searches_all_of_it(call):
    call("topics.create", topic="large")
    value = "x" * 20_000 + "end"
    call("records.produce", topic="large", record=[None, value], headers="a=b=c\n\n")

    assert read_all(call, "large", search="end") == [value[:512]]
    assert len(read_all(call, "large", search="a=b=c")) == 1
    record = call("records.detail", topic="large", partition=0, offset=0)
    assert (record["key"], b64decode(record["value"]["base64"]).decode()) == (None, value)


def test_decoded_text_is_searched_and_a_failure_to_decode_is_shown(console, kafka):
    async def decode(content, _header):
        if content.endswith(b"0"):
            raise ValueError("no schema")
        return decoded('"seven"')

    kafka.produce("framed", ["\0\0\0\0\x010", "\0\0\0\0\x017", "plain"])
    call = partial(call_of, replace(console, decode=decode))
    assert read_all(call, "framed", search="seven") == ["\0\0\0\0\x017"]
    record = call("records.detail", topic="framed", partition=0, offset=0)
    assert record["value"]["error"] == "no schema"
    assert call("records", topic="framed", search="eight")["has_undecoded"]
    assert "as bytes" in call("records.export", topic="framed", search="01 30")["warnings"][0]


def test_an_export_in_many_pages_has_each_match_once_in_its_partitions_order(call, monkeypatch):
    monkeypatch.setattr("kbroker.services.web.console.records.EXPORT_CHARACTERS", 1000)
    export = partial(call, "records.export", topic="numbers", start="newest", search="7")
    pages = [export()]
    while rest := pages[-1]["rest"]:
        pages.append(export(rest=rest))

    numbers = sorted((n for n in range(COUNT) if "7" in str(n)), key=lambda n: min(n % 7, 2))
    found = [json.loads(line)["value"] for page in pages for line in page["lines"]]
    assert found == [f"n{n}" for n in numbers]
    assert len(pages) > 3
    assert sum(page["read"] for page in pages) == COUNT


@pytest.mark.parametrize("start", ["newest", "oldest"])
@pytest.mark.parametrize("window_s", [0, TIMEOUT_S])
def test_a_search_finds_all_matches_between_skipped_batches(
    call, kafka, monkeypatch, start, window_s
):
    monkeypatch.setattr(scan, "WINDOW_S", window_s)
    topic, hits = f"sparse-{start}-{window_s}", [0, 9, 21, 22, 35, 39]
    call("topics.create", topic=topic)
    for first in range(0, 40, 5):
        kafka.produce(topic, [f"hit{n}" if n in hits else "x" for n in range(first, first + 5)])
    found = read_all(call, topic, start=start, search="hit")
    assert found == [f"hit{n}" for n in sorted(hits, reverse=start == "newest")]


def test_emptying_a_compacted_topic_is_refused_with_the_reason(call):
    call("topics.create", topic="compacted", configs="cleanup.policy=compact")
    with pytest.raises(ControlError, match="policy includes delete"):
        call("topics.empty", topic="compacted")


def test_an_open_transaction_is_listed_and_its_records_are_hidden(call, kafka):
    kafka.produce("paid", ["plain"])
    producer = Clients(kafka).producer(transactional_id="payer")
    producer.init_transactions(TIMEOUT_S)
    producer.begin_transaction()
    assert send(producer, "paid", "open") is None

    (row,) = call("transactions")["rows"]
    assert (row["transactional_id"], row["partitions"]) == ("payer", [["paid", 0]])
    assert read_all(call, "paid") == ["plain"]
    producer.abort_transaction(TIMEOUT_S)
    assert read_all(call, "paid") == ["plain"]
    assert read_all(call, "paid", uncommitted=True) == ["open", "plain"]


def test_planning_an_offset_reset_commits_nothing_and_executing_it_does(call, kafka):
    consumer = Consumer(Clients(kafka).consumer_config("g"))
    consumer.commit(offsets=[TopicPartition("numbers", 0, 40)], asynchronous=False)
    consumer.close()

    plan = call("groups.plan", group="g", topic="numbers", partition=0, to="time", at=FIRST_MS + 70)

    assert [(row["committed"], row["new"]) for row in plan["rows"]] == [(40, 10)]
    assert call("groups.describe", group="g")["rows"][0]["lag"] == 3
    call("groups.reset", group="g", topic="numbers", offsets=[[0, 10]])
    assert call("groups.describe", group="g")["rows"][0]["lag"] == 33


def test_a_page_number_beyond_the_end_shows_the_last_page(call):
    call("topics.create", topic="wide", partitions=52)
    page = call("topics.partitions", topic="wide", page=9)
    assert (page["page"], [row["index"] for row in page["rows"]]) == (2, [50, 51])


def test_a_failed_describe_log_dirs_is_only_a_warning_on_the_topics_page(call, kafka):
    with kafka.faults.add(api="DescribeLogDirs", error="CLUSTER_AUTHORIZATION_FAILED"):
        page = call("topics", search="NUM")
    assert [(row["name"], row["size"]) for row in page["rows"]] == [("numbers", None)]
    assert "Cannot show sizes" in page["warnings"][0]


@pytest.mark.parametrize(
    ("name", "fields", "message"),
    [
        ("records", {"partition": 3}, "no partition 3"),
        ("records", {"start": "time"}, "Enter the time"),
        ("records", {"rest": [[0, "1", 2]]}, "3 whole numbers"),
        ("records.detail", {"partition": 0, "offset": 43}, "no record at offset 43"),
        ("records.produce", {"topic": "typo", "record": ["k", "v"]}, "no topic 'typo'"),
        ("records.produce", {"record": [None, {"base64": "!"}]}, "not valid base64"),
        ("records.produce", {"record": [None, None], "keep": ["offset"]}, "part 'offset'"),
        ("records.produce", {"record": [None, None], "keep": ["key"]}, "topic is missing"),
        ("records", {"where": ["id"]}, "where must be"),
        ("records", {"where": ["", "equals", "1"]}, "Enter the field"),
        ("records", {"where": ["id", "is", "1"]}, "operator"),
        ("records", {"where": ["id", "equals", "1"] * 11}, "up to 10 conditions"),
        ("topics.create", {"configs": "compact"}, "not NAME=VALUE"),
        ("control.kill", {}, "--control"),
    ],
)
def test_bad_input_is_refused_with_the_reason(call, name, fields, message):
    with pytest.raises((ControlError, ClientError), match=message):
        call(name, **{"topic": "numbers"} | fields)


def test_the_console_serves_data_only_with_its_token_and_to_its_own_origin(kafka):
    with started("console", f"--bootstrap={kafka.bootstrap}", ready="url") as found:
        url = found["url"]
        token = {"Authorization": f"Bearer {url.partition('#token=')[2]}"}
        assert "numbers" in fetch(url, "/api/topics", "", **token)[1]
        assert fetch(url, "/api/topics", "")[0] == 401
        assert fetch(url, "/api/topics", "[", **token)[0] == 400
        assert fetch(url, "/api/topics", "", Origin="http://other.test", **token)[0] == 403
        assert fetch(url, "/", Host="other.test")[0] == 403
        assert fetch(url, "/../app.py")[0] == 404
        status, _, headers = fetch(url, "/")
        assert status == 200
        assert "default-src 'none'" in headers["Content-Security-Policy"]
