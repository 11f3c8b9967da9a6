"""The calls between the hub and its agents. mypy checks their names, arguments and results."""

import inspect
import subprocess
import sys
from annotationlib import Format

import pytest

from kbroker.harness.control.agent.agent import Agent
from kbroker.harness.control.calls import Calls, HubCalls
from kbroker.harness.control.hub_calls import NodeServer


@pytest.mark.parametrize(("calls", "side"), [(Calls, Agent), (HubCalls, NodeServer)])
def test_each_side_implements_each_call_with_keyword_only_parameters(calls, side):
    names = [name for name in vars(calls) if not name.startswith("_")]
    assert names
    for name in names:
        declared = inspect.signature(vars(calls)[name], annotation_format=Format.STRING)
        _, *parameters = declared.parameters.values()
        assert all(each.kind is each.KEYWORD_ONLY for each in parameters), name
        assert inspect.signature(vars(side)[name], annotation_format=Format.STRING) == declared


@pytest.mark.slow
def test_importing_the_operations_does_not_import_the_agent():
    script = "import sys, kbroker.harness.control.operations; print(*sys.modules)"
    out = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True)
    assert "kbroker.harness.control.calls" in out.stdout.split()
    assert "kbroker.harness.control.agent.agent" not in out.stdout.split()
