"""Only a difference that kbroker shows too is excused, and kbroker gets only harmless settings."""

from dataclasses import replace

import pytest

from kbroker.common.releases.release import NEWEST, find_release
from kbroker.compat.command.excuses import EXCUSED, may_be_excused, without_shared
from kbroker.compat.command.settings import taken_by_kbroker
from kbroker.compat.reports.results import BROKER_FAILS, Check, Field, Outcome
from kbroker.local.settings import DEFAULTS

from .runs import differing, failed

REFUSED = "NONE", "INVALID_RECORD"
KAFKA = {"error_code": "NONE", "offset": 1, "timestamp": "NOW+2"}


def raising(text, **more):
    check = failed(**more)
    return replace(check, differences=[replace(check.differences[0], failure=text)])


def unprepared(text, **more):
    return raising(text, is_preparation=True, raised="AssertionError", **more)


def step(**values):
    return differing(KAFKA, KAFKA | values)


@pytest.mark.parametrize(
    ("check", "on_kbroker"),
    [
        (step(offset=2), step(offset=2)),
        (step(offset=2), step(offset=2, error_code="INVALID_RECORD")),
        (step(timestamp="NOW+31"), step(timestamp="NOW+8")),
        (failed(wrong_values=("1799547600123",)), failed(wrong_values=("1799547609876",))),
        (failed(wrong_values=("t-3f9a01r-1cn0",)), failed(wrong_values=("t-3f9a01r-2dn7",))),
        (failed(is_preparation=True), failed(is_preparation=True)),
        (unprepared("assert 2 == 1", wrong_values=("2",)), unprepared("assert 2 == 1")),
        (unprepared("Refused: a", codes=REFUSED), unprepared("Refused: b", codes=REFUSED)),
        (step(errors=[{"error_message": "a"}]), step(errors=[{"error_message": "b"}])),
        (raising("Refused: a", codes=REFUSED), raising("Refused: b", codes=REFUSED)),
        (raising("Failed for PID{Id:261}"), raising("Failed for PID{Id:4}")),
    ],
)
def test_a_difference_that_kbroker_shows_too_is_excused(check, on_kbroker):
    found = without_shared(check, on_kbroker)
    assert (found.outcome, found.reason, found.differences) == ("not judged", EXCUSED, [])
    assert found.is_excused


@pytest.mark.parametrize(
    ("check", "on_kbroker"),
    [
        (step(offset=2), Check("a.b/Produce/v9", "produce", Outcome.EQUAL)),
        (step(offset=2), step(offset=3)),
        (step(offset=2), step(timestamp=2)),
        (step(offset=2), differing(KAFKA, KAFKA | {"offset": 2}, step="another")),
        (step(timestamp=-1), step(timestamp="NOW+8")),
        (failed(wrong_values=("2",)), failed(wrong_values=("3",))),
        (failed(fields=(Field("", "< 1", "2"),)), failed(fields=(Field("", "< 1", "3"),))),
        (failed(), failed("AssertionError at assert c == d")),
        (failed(codes=("NONE", "CORRUPT_MESSAGE")), failed(codes=("NONE", "INVALID_RECORD"))),
        (step(error_message="a"), step(error_message=None)),
        (unprepared("assert 2 == 1"), unprepared("assert 3 == 1")),
        (raising("Timed out"), raising("Disconnected")),
        (failed(BROKER_FAILS), failed(BROKER_FAILS)),
    ],
)
def test_another_step_field_value_or_statement_on_kbroker_excuses_nothing(check, on_kbroker):
    assert without_shared(check, on_kbroker) == check


def test_an_excused_field_does_not_hide_a_wrong_field_of_the_same_step():
    found = without_shared(step(offset=2, timestamp=-1), step(timestamp=-1))
    assert (found.outcome, found.is_excused) == ("different", False)
    assert [one.fields for one in found.differences] == [(Field("offset", 1, 2),)]


def test_an_excused_step_does_not_hide_a_wrong_step_of_the_same_check():
    wrong = differing(KAFKA, KAFKA | {"offset": 5}, step="two").differences
    check = replace(step(offset=2), differences=[*step(offset=2).differences, *wrong])
    found = without_shared(check, step(offset=2))
    assert (found.outcome, found.differences, found.not_compared) == ("different", wrong, ["one"])


def test_a_difference_that_kbroker_has_with_any_settings_is_not_excused():
    texts = ({"results": [{"configs": {"a": {"documentation": one}}}]} for one in ("x", "y"))
    check = differing(*texts, api="DescribeConfigs", step="v4 topic, with documentation")
    check.id = "configs.described/DescribeConfigs/v4"
    assert (may_be_excused(check), without_shared(check, check)) == (False, check)


def test_a_missing_message_is_excused_where_kbroker_only_has_other_words():
    check = differing({"error_message": "a"}, {"error_message": None}, step="v13 old -strict")
    check.id = "produce.limits/Produce/v13"
    assert without_shared(check, check).reason == EXCUSED


@pytest.mark.parametrize(
    "settings",
    [
        {"compression.type": "zstd", "log.cleanup.policy": "compact,delete", "broker.rack": "/a/1"},
        {"transaction.max.timeout.ms": "3600000", "offset.metadata.max.bytes": "8192"},
        {"log.local.retention.ms": "1000", "group.consumer.assignors": "range"},
        {"auto.create.topics.enable": "false", "log.cleaner.min.cleanable.ratio": "0.1"},
        # Each interval is valid only with the minimum that follows it.
        {name: value for name, value in DEFAULTS.items() if not name.startswith("kbroker.")},
    ],
)
def test_kbroker_takes_ordinary_settings(settings):
    assert taken_by_kbroker(settings, NEWEST) == settings


@pytest.mark.parametrize(
    "setting",
    [
        *("listeners=PLAINTEXT://:9092", "log.dirs=/data", "cordoned.log.dirs=/data"),
        *("controller.quorum.auto.join.enable=true", "process.roles=broker", "node.id=2"),
        *("ssl.keystore.location=/key.jks", "sasl.oauthbearer.jwks.endpoint.url=file:/keys"),
        *("authorizer.class.name=a.B", "config.providers=file", "kbroker.pid.file=/pid"),
        *("log.preallocate=true", "log.cleaner.dedupe.buffer.size=9000000000"),
        *("num.partitions=100000", "offsets.topic.num.partitions=100000"),
        *("broker.rack=a{data}", "broker.rack=a\nb", "broker.rack=${env:HOME}"),
        *("num.io.threads=4", "no.such.key=1"),  # kbroker does not follow these
        *("compression.type=brotli", "message.max.bytes=large", "group.consumer.assignors=a.B"),
        "group.consumer.heartbeat.interval.ms=1",  # below its minimum
    ],
)
def test_an_unsafe_unknown_or_invalid_setting_is_left_out_and_the_others_are_taken(setting):
    name, _, value = setting.partition("=")
    others = {"log.retention.hours": "24"}
    assert taken_by_kbroker({name: value} | others, NEWEST) == others


def test_a_setting_of_a_later_release_is_left_out():
    assert taken_by_kbroker({"group.streams.max.size": "5"}, find_release("3.9")) == {}
