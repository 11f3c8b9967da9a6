"""The registry clients of franz-go and KafkaJS, with the three formats."""

import json
import shutil
import subprocess

import pytest

from tests.interop.foreign.environments import GO_MODULE, go

pytestmark = pytest.mark.full

FORMATS = ("AVRO", "JSON", "PROTOBUF")


def run(folder, *command):
    return json.loads(subprocess.check_output(command, cwd=folder, timeout=240))


def test_franz_go_registers_checks_and_deletes_schemas_of_every_format(served):
    seen = run(GO_MODULE, go(), "run", "./registry", served.registry_url)
    each = {"version": 1, "compatible": False, "refusal": 40901, "level": "NONE", "deleted": [1, 2]}
    assert seen == dict.fromkeys(FORMATS, each)


def test_kafkajs_round_trips_records_of_every_schema_format(served, tmp_path):
    shutil.copytree(GO_MODULE.parent / "js", tmp_path, dirs_exist_ok=True)
    subprocess.run(["npm", "ci", "--silent", "--ignore-scripts"], cwd=tmp_path, check=True)
    seen = run(tmp_path, "node", "registry.js", served.registry_url)
    assert seen == {name: {"count": 3} for name in FORMATS}
