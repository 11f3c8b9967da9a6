"""A topic with a subject gets no record without a schema id unasked, and such a one is marked."""

import json
import socket
from itertools import count

import pytest

from kbroker import testing
from kbroker.cli import main
from kbroker.harness.control.errors import InvalidArgument
from kbroker.harness.control.operations.seeded.text_digests import text_digests
from kbroker.services.registry import REGISTRY_URL_VARIABLE
from tests.kbroker.services.registry.clients import Http, record
from tests.kbroker.testing.failed_tests import report

ORDER = '{"id": 7}'
KEY, VALUE = b"\0\0\0\0\1\2k", b"\0\0\0\0\2\x0e"  # "k" and ORDER
NAMES = (f"t{each}" for each in count())


@pytest.fixture(scope="module")
def served():
    with testing.broker(registry=True) as kafka:
        assert Http(kafka.registry_url).register("name", '"string"') == 1
        assert Http(kafka.registry_url).register("order", record(id="int")) == 2
        yield kafka


@pytest.fixture
def topic(served):
    """Return a function that creates a topic with subjects for some of "key" and "value"."""

    def create(*parts):
        served.create_topics([name := next(NAMES)])
        for part in parts:
            schema = '"string"' if part == "key" else record(id="int")
            Http(served.registry_url).register(f"{name}-{part}", schema)
        return name

    return create


@pytest.fixture
def run(served, monkeypatch, capfd, tmp_path):
    """Run a command in this process, and return its status and its two outputs."""
    monkeypatch.setenv(REGISTRY_URL_VARIABLE, served.registry_url)

    def run(*words, lines=None):
        if lines is not None:
            encoded = (each if isinstance(each, bytes) else each.encode() for each in lines)
            (tmp_path / "input").write_bytes(b"".join(each + b"\n" for each in encoded))
            words = *words, f"--file={tmp_path}/input"
        return main([*words, f"--bootstrap={served.bootstrap}"]), *capfd.readouterr()

    return run


@pytest.fixture
def deaf_url():
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{deaf.getsockname()[1]}"


def stored(kafka, topic):
    return [(each.key, each.value) for each in kafka.records(topic)]


def test_lines_are_encoded_with_the_subjects_of_their_topic(served, topic, run):
    name = topic("key", "value")
    lines = [f"k|{ORDER}", "k|NULL", KEY + b"|" + VALUE, f"NULL|{ORDER}"]
    assert run("produce", name, "--key-separator=|", "--null=NULL", "--binary", lines=lines)[0] == 0
    assert stored(served, name) == [(KEY, VALUE), (KEY, None), (KEY, VALUE), (None, VALUE)]


def test_a_line_that_does_not_fit_is_refused_until_it_is_raw(served, topic, run):
    name, lines = topic("value"), [ORDER, "hello"]
    status, _, error = run("produce", name, lines=lines)
    assert (status, stored(served, name)) == (1, [])
    assert f"Line 2: the value does not fit subject '{name}-value'" in error
    assert error.endswith("To store it without a schema, add --raw. Nothing was sent.\n")
    assert (
        run("produce", name, "--raw", f"--registry-url={served.registry_url}", lines=lines)[0] == 0
    )
    assert stored(served, name) == [(None, ORDER.encode()), (None, b"hello")]


def test_only_the_part_that_has_a_subject_is_encoded(served, topic, run):
    plain, keyed, valued = topic(), topic("key"), topic("value")
    for each in (plain, keyed):
        assert run("produce", each, "--key=k", lines=["v", ""]) == (0, "", "")
    assert run("produce", valued, "--key=k", "--null=", lines=[ORDER, ""]) == (0, "", "")
    assert stored(served, plain) == [(b"k", b"v"), (b"k", b"")]
    assert stored(served, keyed) == [(KEY, b"v"), (KEY, b"")]
    assert stored(served, valued) == [(b"k", VALUE), (b"k", None)]


def test_decoded_records_that_have_lost_their_schema_fields_are_encoded_again(served, topic, run):
    source, copy = topic("key", "value"), topic("key", "value")
    served.produce(source, [{"key": KEY, "value": VALUE}, {"key": KEY, "value": None}])
    printed = run("consume", source, "--until-end", "--decode", "--json")[1].splitlines()
    lines = [json.dumps({n: e[n] for n in ("key", "value")}) for e in map(json.loads, printed)]
    assert run("produce", copy, "--json", lines=lines) == (0, "", "")
    assert stored(served, copy) == stored(served, source)


@pytest.mark.parametrize("options", [(), ("--decode",)])
def test_an_export_with_a_bad_record_is_copied_only_on_request(served, topic, run, options):
    source, copy = topic("value"), topic("value")
    served.produce(source, [VALUE, ORDER], raw=True)
    lines = run("consume", source, "--until-end", "--json", *options)[1].splitlines()
    status, _, error = run("produce", copy, "--json", lines=lines)
    assert (status, "Line 2: the value has no schema id" in error) == (1, True)
    assert run("produce", copy, "--json", "--raw", lines=lines) == (0, "", "")
    assert stored(served, copy) == stored(served, source)


@pytest.mark.parametrize(("options", "line"), [((), "v"), (("--json",), '{"value": "v"}')])
def test_text_is_refused_until_it_is_raw_if_the_registry_cannot_be_asked(
    served, topic, run, monkeypatch, deaf_url, options, line
):
    name = topic()
    monkeypatch.setenv(REGISTRY_URL_VARIABLE, deaf_url)
    status, _, error = run("produce", name, *options, lines=[line])
    assert (status, "Cannot use the registry" in error, "add --raw" in error) == (1, True, True)
    assert run("produce", name, *options, "--raw", lines=[line]) == (0, "", "")
    assert run("produce", name, "--null=NULL", "--binary", lines=["NULL", VALUE]) == (0, "", "")
    assert stored(served, name) == [(None, b"v"), (None, None), (None, VALUE)]


def test_a_topic_without_a_subject_needs_no_extra(topic, run, monkeypatch):
    monkeypatch.setattr("kbroker.services.registry.why_missing", lambda *_: "It is missing.")
    assert run("produce", topic(), lines=["v"]) == (0, "", "")
    assert "It is missing." in run("produce", topic("value"), lines=[ORDER])[2]


def test_a_tests_text_is_encoded_with_the_subjects_of_its_topic(served, topic):
    name = topic("key", "value")
    in_header = {"value": b"\x0e", "headers": {"__value_schema_id": VALUE[:5]}}
    for_header = {"value": ORDER, "headers": {"__value_schema_id": b""}}
    served.produce(
        name, [ORDER, {"key": "k", "value": ORDER.encode()}, {"key": KEY, "value": None}]
    )
    served.produce(name, [VALUE, {"transaction": "commit", "records": [ORDER]}, {"batch": [ORDER]}])
    served.produce(name, [in_header, for_header])
    assert stored(served, name) == [
        *((None, VALUE), (KEY, VALUE), (KEY, None)),
        *[(None, VALUE)] * 3,
        *[(None, b"\x0e")] * 2,
    ]


@pytest.mark.parametrize("bad", [b"hello", b"\xff\xfe", b"", b'{"id": "x"}'])
def test_a_test_plants_a_bad_record_only_on_purpose(served, topic, bad):
    name = topic("value")
    with pytest.raises(InvalidArgument, match=r'^Record 2: .* give the record "raw": true\.$'):
        served.produce(name, [ORDER, bad])
    served.produce(name, [ORDER, {"value": bad, "raw": True}])
    served.produce(name, [bad, {"value": {"id": 7}}, {"value": ORDER, "raw": False}], raw=True)
    expected = [VALUE, bad, bad, b'{"id":7}', VALUE]
    assert [each.value for each in served.records(name)] == expected


def test_raw_must_be_a_boolean(served, topic):
    with pytest.raises(InvalidArgument, match="raw must be true or false"):
        served.produce(topic("value"), [{"value": "v", "raw": "false"}])


def test_decoding_marks_what_lacks_the_schema_id_of_its_topic(served, topic, run):
    name = topic("value")
    served.produce(name, [{"key": "k", "value": VALUE}, '{"id":7}', None], raw=True)
    problem = f"The value has no schema id, although there is a subject '{name}-value'."
    status, printed, error = run("consume", name, "--until-end", "--decode")
    assert (status, printed) == (0, '{"id":7}\n{"id":7}\nnull\n')
    assert error == f"{name}-0, offset 1: {problem}\n"
    lines = run("consume", name, "--until-end", "--decode", "--json")[1].splitlines()
    assert [json.loads(each).get("decode_error") for each in lines] == [None, problem, None]


def test_text_is_printed_with_one_warning_if_the_registry_cannot_be_asked(
    served, topic, run, deaf_url
):
    served.produce(name := topic(), ["a", "b"])
    assert run("consume", name, "--until-end", "--decode") == (0, "a\nb\n", "")
    status, printed, error = run("consume", name, "--until-end", f"--registry-url={deaf_url}")
    assert (status, printed, error.count("Cannot tell whether")) == (0, "a\nb\n", 1)


@pytest.mark.kafka(registry=True, topics=["t:1"])
def test_the_report_marks_what_lacks_the_schema_id_of_its_topic(kafka):
    Http(kafka.registry_url).register("t-value", record(id="int"))
    in_header = {"value": "x", "headers": {"__value_schema_id": b"\0\0\0\0\1"}}
    kafka.produce("t", [ORDER, {"key": "k", "value": '{"id":7}', "raw": True}, None, in_header])
    (marked,) = (each for each in report(kafka) if "no schema id" in each)
    assert marked.endswith('key k, value {"id":7} (no schema id)')


def write_seed(folder, *lines):
    (path := folder / "seed.jsonl").write_text("".join(f"{json.dumps(e)}\n" for e in lines))
    return str(path)


def subject_line(topic):
    return {"subject": f"{topic}-value", "type": "AVRO", "schema": record(id="int")}


def test_a_seeds_text_is_encoded_with_the_subjects_that_it_registers(served, run, tmp_path):
    name, plain = next(NAMES), next(NAMES)
    path = write_seed(
        tmp_path,
        {"topic": name, "key": "k", "value": ORDER},  # above its schema
        subject_line(name),
        {"topic": name, "value": "hello", "raw": True},
        {"topic": name, "value": None},
        {"topic": plain, "value": ORDER},
    )
    rest = [(None, b"hello"), (None, None)]
    assert run("topics", "load", path)[0] == 0
    assert stored(served, name) == [(b"k", VALUE), *rest]
    with testing.broker(seed=path, registry=True) as seeded:
        assert stored(seeded, name) == [(b"k", b"\0\0\0\0\1\x0e"), *rest]
        assert stored(seeded, plain) == [(None, ORDER.encode())]


def test_a_seeds_text_that_does_not_fit_is_refused_until_it_is_raw(served, run, tmp_path):
    name = next(NAMES)
    lines = subject_line(name), {"topic": name, "value": "hello"}
    status, _, error = run("topics", "load", write_seed(tmp_path, *lines))
    cure = {"topic": name, "raw": True}
    assert (status, "line 2: the value does not fit" in error) == (1, True)
    assert 'give the record "raw": true' in error
    assert json.dumps(cure) in error
    assert run("topics", "load", write_seed(tmp_path, *lines, cure))[0] == 0
    assert stored(served, name) == [(None, b"hello")]


def test_an_export_keeps_its_bad_record_and_text_after_it_is_encoded(served, topic, run, tmp_path):
    source, copy = topic("value"), next(NAMES)
    served.produce(source, [VALUE, ORDER], raw=True)
    lines = map(json.loads, run("topics", "export", source)[1].splitlines())
    path = write_seed(tmp_path, *lines, {"topic": source, "value": ORDER})
    assert run("topics", "load", path, f"--rename={source}={copy}")[0] == 0
    assert [each.value for each in served.records(copy)] == [VALUE, ORDER.encode(), VALUE]


def test_raw_is_no_edit_of_a_seed_that_an_earlier_release_has_written(tmp_path):
    line = {"topic": "t", "value": "hello"}
    noted = text_digests([write_seed(tmp_path, line)])
    assert text_digests([write_seed(tmp_path, line | {"raw": True})]) == noted
    assert text_digests([write_seed(tmp_path, {"topic": "t", "raw": True}, line)]) == noted
