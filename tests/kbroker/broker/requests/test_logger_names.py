"""Admin clients set levels by the names of loggers, so moving a module must not change them."""

import ast
from pathlib import Path

from kbroker.broker.requests.loggers import KAFKA_NAMES

ROOT = Path(__file__).parents[4]
# Those of release 0.6.0, without `kbroker.`. A new logger is added here; none may be removed.
NAMES = """
    assignments authentication authorizer broker check cleaner config.dynamic connection control
    controller.active controller.controller controller.driver controller.replication
    controller.state.automatic_elections controller.state.emptied_replicas
    flusher groups image logs metadata metadata_log.log
    metadata_log.snapshots moves partition publisher quorum registration registry registry.store
    replication requests server share storage.aside storage.log storage.log_dir storage.log_opening
    storage.offset_checkpoints storage.producer_state storage.recovery storage.segment_loading
    storage.epoch_rebuild storage.retained_producers storage.retention storage.segment
    storage.open_files storage.closed_logs storage.lost_records client.notes telemetry testing
    produce seed transactions unexpected web
"""


def names_in(path):
    """Yield the names of the loggers that a module creates."""
    text = path.read_text("utf-8")
    for node in ast.walk(ast.parse(text if "getLogger" in text else "")):
        match node:
            case ast.Call(func=ast.Attribute(attr="getLogger"), args=[ast.Constant(value=name)]):
                yield name.removeprefix("kbroker.")
            case ast.Call(func=ast.Attribute(attr="getLogger"), args=[ast.Name(id="__name__")]):
                yield ".".join(path.relative_to(ROOT).with_suffix("").parts).removeprefix(
                    "kbroker."
                )


def test_the_loggers_have_the_names_of_earlier_releases():
    folders = ("kbroker", "controller", "storage", "wire")
    paths = (path for folder in folders for path in (ROOT / folder).rglob("*.py"))
    found = {name for path in paths if path.resolve() == path for name in names_in(path)}
    assert found == {"kbroker", *NAMES.split()}


def test_each_of_kafkas_names_stands_for_loggers_that_are_in_use():
    used = [f"kbroker.{name}." for name in NAMES.split()]
    for target in KAFKA_NAMES.values():
        assert any(name.startswith(f"{target}.") for name in used), target
