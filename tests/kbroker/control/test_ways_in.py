"""Python, HTTP and the command line offer the same operations with the same parameters."""

import argparse
import inspect
from functools import reduce

import pytest

from kbroker.commands import control, wait
from kbroker.control.operations import OPERATIONS
from kbroker.control.schema import http_path
from kbroker.testing import Kafka, KafkaCluster, KafkaNode, Rule
from kbroker.testing.operations import Operations
from kbroker.web.control import control_app
from kbroker.web.openapi import describe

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


def test_http_has_a_route_and_a_description_for_each_operation():
    paths = set(map(http_path, OPERATIONS))
    assert {each.path for each in control_app(None).routes} == {*paths, "/openapi.json"}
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
