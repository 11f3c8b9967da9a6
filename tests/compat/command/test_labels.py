"""How reports word the values that normalisation puts in place of ids, names and times."""

import ctypes
import json

import pytest

from kbroker.compat.compare import ABSENT
from kbroker.compat.differential.normal import RULES, Names, normalised
from kbroker.compat.differential.peer import Entry
from kbroker.compat.reports.document import document_of
from kbroker.compat.reports.labels import readable, readable_path, readable_step
from kbroker.compat.reports.page import as_html
from kbroker.compat.reports.results import Check, Difference, Field
from kbroker.compat.reports.text import as_junit, as_summary

from .runs import differing, failed, run_of

NOW_MS = 1_700_000_000_000


@pytest.mark.parametrize(
    ("value", "text"),
    [
        ("id 0 of -bad", "<id of topic bad, the 1st created>"),
        ("id 11 of -bad", "<id of topic bad, the 12th created>"),
        ("other id 1 of -bad", "another <id of topic bad, the 2nd created>"),
        ("NOW+2", "<start of the scenario + 2 ms>"),
        ("at NOW-1500.", "at <start of the scenario - 1500 ms>."),
        ("within [CLOCK, CLOCK+20]", "within [<a time>, <that time + 20 ms>]"),
        ("@-orders-0 is missing", "<run's prefix>-orders-0 is missing"),
        ("client-uuid-3", "client-<3rd random UUID>"),
        ("other producer-2", "another <2nd producer id>"),
        ('the cluster id "CLUSTER"', 'the cluster id "<the cluster\'s id>"'),
        ("PORT of 2", "<the port of node 2>"),
        ("@2d61 and @", "<run's prefix>2d61 and <run's prefix>"),
        *(
            (f"member-{n[:-2]}", f"<{n} member id>")
            for n in ["4th", "11th", "13th", "21st", "112th"]
        ),
        (ABSENT, "<no such entry>"),
    ],
)
def test_a_placeholder_is_put_into_words(value, text):
    assert readable({value: [value]}) == {text: [text]}


@pytest.mark.parametrize("text", ["me@example.org", "SOME NODE is down", "my-member-1", "closed"])
def test_a_brokers_own_text_is_left_alone(text):
    assert readable({"error_message": text}) == {"error_message": text}


@pytest.mark.parametrize("rule", RULES, ids=lambda rule: rule.fields[0])
def test_every_placeholder_that_normalisation_makes_has_words(rule):
    names = Names("host", 9092, "prefix", NOW_MS, 1, {}, others={9093: 2})
    samples = ["host", 9092, 9093, 1, NOW_MS + 2, "INFO", "A" * 22]
    changed = [rule.change(value, names) for value in samples]
    made = [one for one in changed if one not in [*samples, *map(str, samples)]]
    assert [one for one in made if not readable(one).startswith("<")] == []


@pytest.mark.parametrize(("before_ms", "after_ms"), [(5, 20), (2**63 - 1, 20), (5, 2**63 - 1)])
def test_bounds_around_a_brokers_clock_are_shown_only_by_their_distance(before_ms, after_ms):
    clock_ms = NOW_MS + 7
    message = f"within [{clock_ms - before_ms}, {ctypes.c_int64(clock_ms + after_ms).value}]"
    names = Names("host", 9092, "prefix", NOW_MS, 1, {})
    (found,) = normalised([Entry("a", "Produce", 9, {}, message)], names)
    assert readable(found) == f"within [<a time>, <that time + {before_ms + after_ms} ms>]"


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("responses.id 0 of -a.index", "responses.<id of topic a, the 1st created>.index"),
        ("topics[0][0]", "topics, part 1: error_code"),
        ("topics[1][1].@-a.is_internal", "topics, part 2: <run's prefix>-a.is_internal"),
        ("", "the whole response"),
    ],
)
def test_a_path_is_put_into_words(path, text):
    assert readable_path(path) == text


def test_reports_for_people_have_words_and_the_json_keeps_the_placeholders():
    check = differing(*({"id 0 of -bad": {"timestamp": one}} for one in (1, "NOW+2")))
    document = document_of(run_of(check, differing("silent", {}, name="a.c")), None)
    for text in (as_html(document), as_summary(document), as_junit(document)):
        assert [one for one in ("id 0 of", "NOW+", '"silent"', "&#34;silent") if one in text] == []
        assert "start of the scenario + 2 ms" in text
        assert "no response in time" in text
    assert '"path": "id 0 of -bad.timestamp", "expected": 1, "actual": "NOW+2"' in json.dumps(
        document
    )


def test_the_values_of_a_test_are_not_normalised_and_so_are_shown_as_they_are():
    document = document_of(run_of(failed(fields=(Field("", "member-1", "NODE"),))), None)
    assert "expected member-1, got NODE" in as_summary(document)
    assert "<pre>member-1</pre>" in as_html(document)


OFFSETS = {
    "replica_id": -1,
    "isolation_level": 2,
    "topics": [{"partitions": [{"partition_index": 0, "leader_epoch": 5, "timestamp": -1}]}],
    "producer_epoch": 5,
}


@pytest.mark.parametrize(
    ("step", "text"),
    [
        ("v11 isolation 2 -1", "ListOffsets v11: isolation_level=2, timestamp=-1 (latest)"),
        ("v11 replica -1", "ListOffsets v11: replica_id=-1"),
        ("v11 isolation 1 -2", "ListOffsets v11: isolation 1 -2"),  # not this request's values
        ("epoch 5", "epoch 5"),  # two fields fit
        ("v1 of another request", "v1 of another request"),
    ],
)
def test_a_steps_name_is_spelled_out_as_far_as_its_request_confirms_it(step, text):
    assert readable_step(step, "ListOffsets", 11, OFFSETS) == text


def test_reports_spell_out_a_step_and_the_json_keeps_its_name():
    step = "v11 replica -1"
    difference = Difference(
        step=step, api="ListOffsets", version=11, request=OFFSETS, fields=(Field("offset", 1, 2),)
    )
    check = Check("a.b/ListOffsets/v11", "fetch", differences=[difference])
    document = document_of(run_of(check), None)
    assert document["findings"][0]["example"]["step"] == step
    for text in (as_summary(document), as_html(document), as_junit(document)):
        assert "ListOffsets v11: replica_id=-1" in text
    assert f"<code>{step}</code>" in as_html(document)
