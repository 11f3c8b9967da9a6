"""Python, HTTP and the command line offer the same operations with the same parameters."""

import argparse
import builtins
import inspect
from annotationlib import Format
from functools import reduce
from typing import Literal, get_type_hints

import pytest

from kbroker.cli import control, wait
from kbroker.cli.shared.operations import fields_of
from kbroker.harness.control.operations import OPERATIONS
from kbroker.harness.control.signatures import http_path
from kbroker.services.web.control import control_app
from kbroker.services.web.openapi import describe
from kbroker.testing import Kafka, KafkaCluster, KafkaNode, Rule
from kbroker.testing.operations import Operations

OF_RULES = {"faults.get": "hits", "faults.remove": "remove", "faults.release": "release"}
OWN_PARAMETERS = {(KafkaCluster, "start"): "topics", (KafkaNode, "start"): "wait"}


@pytest.mark.parametrize("kind", [Kafka, KafkaCluster, KafkaNode])
def test_python_has_a_method_with_the_parameters_of_each_operation(kind):
    kafka = object.__new__(kind)
    Operations.__init__(kafka, remote=object())
    assert all(hasattr(Rule, each) for each in OF_RULES.values())
    for name in OPERATIONS.keys() - OF_RULES.keys():
        declared = dict(inspect.signature(reduce(getattr, name.split("."), kafka)).parameters)
        declared.pop(OWN_PARAMETERS.get((kind, name)), None)
        _, *defined = inspect.signature(OPERATIONS[name].function).parameters.values()
        assert [(p.name, p.default) for p in declared.values()] == [
            (p.name, p.default) for p in defined
        ], name


def python_method(name, remote):
    kafka = object.__new__(Kafka)
    Operations.__init__(kafka, remote)
    return reduce(getattr, name.split("."), kafka)


# Parameters that take more in Python than in JSON, with their type in Python.
CONVERTED = {
    ("create_topics", "topics"): "Topics",
    ("produce", "records"): "Iterable[bytes | str | Mapping[str, object] | None]",
    ("configs.set", "configs"): "Settings",
    ("wait.hits", "rule"): "Rule",
}


@pytest.mark.parametrize("name", sorted(OPERATIONS.keys() - OF_RULES.keys()))
def test_a_python_method_has_the_parameter_types_of_its_operation(name):
    defined = get_type_hints(OPERATIONS[name].function)
    names = {"Duration": float, "Literal": Literal, "builtins": builtins}
    declared = inspect.signature(python_method(name, object()), annotation_format=Format.STRING)
    for each in declared.parameters.values():
        if (name, each.name) in CONVERTED:
            assert each.annotation == CONVERTED[name, each.name]
        else:
            assert eval(each.annotation, names) == defined[each.name], each.name


class Sent(Exception):
    """Ends a method at its call to the hub."""


@pytest.mark.parametrize("name", sorted(OPERATIONS.keys() - OF_RULES.keys()))
def test_a_python_method_sends_all_its_arguments_to_its_operation(name):
    class StoppingRemote:
        def call(self, operation, arguments):
            if (name, operation) == ("restore", "status"):
                return {"nodes": [], "snapshots": [], "advanced": 0}
            raise Sent(operation, arguments)

    values = {
        key: {list: [key], dict: {key: key}}.get(each.kind, key)
        for key, each in OPERATIONS[name].parameters.items()
    }
    arguments = values | ({"rule": Rule(None, "rule")} if name == "wait.hits" else {})
    with pytest.raises(Sent) as sent:
        python_method(name, StoppingRemote())(**arguments)
    assert sent.value.args == (name, values)


def test_http_has_a_route_and_a_description_for_each_operation():
    paths = set(map(http_path, OPERATIONS))
    assert {each.path for each in control_app(None, "token", None)._app.routes} == {
        *paths,
        "/openapi.json",
    }
    assert describe(OPERATIONS)["paths"].keys() == paths


@pytest.mark.parametrize("command", [control, wait])
def test_the_command_line_has_an_action_with_the_parameters_of_each_operation(command):
    parser = argparse.ArgumentParser()
    command.add_arguments(parser)
    words = {dict: "key=1", list: "1"}
    for name, operation in OPERATIONS.items():
        if name.startswith("wait.") == (command is wait):
            action = name.removeprefix("wait.").replace("_", "-").split(".")
            required = [each for each in operation.parameters.values() if each.is_required]
            parsed = parser.parse_args(action + [words.get(each.kind, "1") for each in required])
            assert parsed.operation == name
            assert operation.parameters.keys() <= vars(parsed).keys()
            assert fields_of(parsed).keys() >= {each.name for each in required}
