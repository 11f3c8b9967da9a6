"""The plan that arguments, markers and options lead to. No broker is started."""

import os
import re

import pytest

from kbroker import pytest_plugin
from kbroker.testing import BrokerFailed
from kbroker.testing.defaults import VARIABLES, Default
from kbroker.testing.plans import Plan, make_plan

RELEASE, CHECK = "kbroker.release", "kbroker.check"
ALLOW, CHAOS = "kbroker.check.allow", "kbroker.chaos"


@pytest.fixture(autouse=True)
def _no_variables(monkeypatch):
    for variable in VARIABLES.values():
        monkeypatch.delenv(variable, raising=False)


def test_without_arguments_a_plan_is_one_plain_broker_in_its_own_process():
    assert make_plan() == Plan(None, [], {}, 0, None, False, False, False)


def test_each_argument_reaches_the_plan():
    plan = make_plan(3, {"t": 2}, {"a": True}, port=9, seed="/s", secure=True, registry=True)
    assert plan == Plan(3, ["t:2"], {"a": "true"}, 9, os.path.abspath("/s"), True, True, False)
    modes = make_plan(release="3.9", check=True, allow=("stored-twice", "topic=t"), chaos=0)
    expected = {RELEASE: "3.9", CHECK: "true", ALLOW: "stored-twice,topic=t", CHAOS: "0"}
    assert modes.settings == expected


def test_the_port_of_a_single_broker_becomes_its_listener():
    assert make_plan(port=65535).settings == {
        "listeners": "PLAINTEXT://127.0.0.1:65535",
        "kbroker.ipv6.loopback.listeners": "PLAINTEXT",
    }
    assert make_plan(settings={"listeners": "A://:1"}).settings == {"listeners": "A://:1"}


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        ({"release": 3.9}, "release=3.9 is not a string"),
        ({"check": 1}, "check=1 is not True or False"),
        ({"allow": "stored-twice"}, "is not a list"),
        ({"allow": [1]}, "is not a list"),
        ({"chaos": True}, "chaos=True is not a seed"),
        ({"port": 65536}, "port=65536 is not"),
        ({"host": "localhost:9092"}, "is not a host without a port"),
        ({"host": "localhost", "settings": {"listeners": "A://:1"}}, "either host or"),
        ({"node_ids": []}, "is not a list"),
        ({"node_ids": [-1]}, "whole numbers from 0"),
        ({"node_ids": [0, 0]}, "given twice"),
        ({"node_ids": [0, 1], "nodes": 3}, "does not match nodes=3"),
        ({"port": -1}, "port=-1 is not"),
        ({"port": 1, "settings": {"listeners": "A://:1"}}, "not both"),
    ],
)
def test_an_invalid_argument_is_refused_by_name(arguments, said):
    with pytest.raises(BrokerFailed, match=said):
        make_plan(**arguments)


def test_defaults_that_are_given_replace_the_variables_even_if_they_are_empty(monkeypatch):
    monkeypatch.setenv("KBROKER_TEST_CHAOS", "7")
    assert make_plan(defaults={}).settings == {}
    assert make_plan(defaults={RELEASE: Default("3.9", "ini")}).settings == {RELEASE: "3.9"}


def test_an_invalid_default_fails_only_the_tests_that_would_use_it(monkeypatch):
    monkeypatch.setenv("KBROKER_TEST_RELEASE", "3")
    monkeypatch.setenv("KBROKER_TEST_CHECK", "1")
    assert make_plan(release="3.9", check=False).settings == {RELEASE: "3.9"}


def test_check_false_overrides_the_same_key_in_settings():
    assert make_plan(settings={CHECK: True}, check=False).settings == {}


def test_a_broker_in_the_tests_process_is_not_self_contained():
    assert not make_plan(in_process=True).is_self_contained
    assert make_plan(settings={"num.replica.fetchers": 1, "my.profile": 1}).is_self_contained


def test_plans_start_alike_with_or_without_a_registry_but_not_with_other_security():
    assert make_plan(registry=True).starts_like(make_plan())
    assert make_plan().starts_like(make_plan(registry=True))
    assert not make_plan(secure=True).starts_like(make_plan())


class Item:
    """Stands in for a test and its configuration. The first marker is the nearest."""

    def __init__(self, *markers, ini=(), **options):
        self.config, self._markers = self, markers
        self._ini = {"kafka_in_process": False, "kafka_release": "", **dict(ini)}
        self._options = {"kafka_allow": [], "kafka_check": False, "kafka_chaos": None}
        self._options |= {"override_ini": None, **options}
        self.getini, self.getoption = self._ini.__getitem__, self._options.__getitem__

    def iter_markers(self, name):
        return (each.mark for each in self._markers if each.name == name)

    def plan(self, fixture="kafka"):
        return make_plan(**pytest_plugin._options(self, fixture))


kafka = pytest.mark.kafka


def test_the_nearest_marker_wins_but_settings_and_allowances_add_up():
    near = kafka(release="3.9", settings={"a": 1}, allow=["topic=t"])
    far = kafka(release="4.3", settings={"a": 2, "b": 2}, allow=("group=g",), secure=True)
    plan = Item(near, far, kafka_allow=["stored-twice"]).plan()
    allowed = "stored-twice,group=g,topic=t"
    assert plan.settings == {"a": "1", "b": "2", RELEASE: "3.9", ALLOW: allowed}
    assert plan.secure


def test_a_marker_does_not_change_the_options_of_the_next_test():
    allowed = ["stored-twice"]
    Item(kafka(allow=["topic=t"]), kafka_allow=allowed).plan()
    assert allowed == ["stored-twice"]


def test_the_fixture_decides_between_one_broker_and_three_nodes():
    assert (Item().plan().nodes, Item().plan("kafka_cluster").nodes) == (None, 3)
    assert Item(kafka(node_ids=[0, 1])).plan("kafka_cluster").nodes == 2
    assert Item(kafka(nodes=2, release="3.9")).plan("kafka_cluster").nodes == 2


def test_a_marker_overrides_kafka_in_process():
    ini = {"kafka_in_process": True}
    assert Item(ini=ini).plan().in_process
    assert not Item(kafka(in_process=False), ini=ini).plan().in_process


@pytest.mark.parametrize(
    ("marker", "said"),
    [
        (kafka(nodes=2), "does not take 'nodes'. With the fixture kafka, .*release"),
        (kafka("3.9"), "does not take '3.9'"),
        (kafka(allow="stored-twice"), "is not a list"),
    ],
)
def test_an_invalid_marker_fails_its_test(marker, said):
    with pytest.raises(pytest.fail.Exception, match=said):
        Item(marker).plan()


@pytest.mark.parametrize(
    ("variable", "overrides", "release"),
    [
        ("", None, "3.9"),
        ("4.3", None, "4.3"),
        ("4.3", ["kafka_spare=false"], "4.3"),
        ("4.3", ["kafka_spare=false", "kafka_release=3.9"], "3.9"),
    ],
)
def test_the_variable_overrides_kafka_release_unless_that_is_on_the_command_line(
    monkeypatch, variable, overrides, release
):
    monkeypatch.setenv("KBROKER_TEST_RELEASE", variable)
    item = Item(ini={"kafka_release": "3.9"}, override_ini=overrides)
    assert item.plan().settings == {RELEASE: release}


def test_options_override_the_variables_and_markers_exempt_a_test(monkeypatch):
    monkeypatch.setenv("KBROKER_TEST_CHECK", "false")
    monkeypatch.setenv("KBROKER_TEST_CHAOS", "7")
    options = {"kafka_check": True, "kafka_chaos": 0}
    assert Item().plan().settings == {CHECK: "false", CHAOS: "7"}
    assert Item(**options).plan().settings == {CHECK: "true", CHAOS: "0"}
    assert Item(kafka(check=False, chaos=None), **options).plan().settings == {}


@pytest.mark.parametrize(
    ("item", "source"),
    [(Item(ini={"kafka_release": "3"}), "kafka_release"), (Item(kafka_chaos=-1), "--kafka-chaos")],
)
def test_an_invalid_option_is_named_in_the_error(item, source):
    with pytest.raises(BrokerFailed, match=re.escape(f"{source}: ")):
        item.plan()
