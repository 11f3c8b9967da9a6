"""The report and the file of a failed test."""

import json
import re
import time
import zipfile

from kbroker.compat.kit import waiting
from kbroker.harness.control.kept import archive
from kbroker.system.current_run import RUN
from kbroker.testing.report import sections
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.offset_fetch import OffsetFetchRequest
from tests.kbroker.harness.control.clients import ask

SMALL = {"offsets.topic.num.partitions": 1, "transaction.state.log.num.partitions": 1}
EMPTY = archive.Manifest("a/../b::c[\n]", 0, "", False, [])
NODE = archive.KeptNode(1, {}, [0], 0)


def report(kafka, failed_test=""):
    return dict(sections(failed_test))[f"Kafka at {kafka.bootstrap}"].splitlines()


def begin_test(monkeypatch):
    """Make everything so far the work of earlier tests."""
    monkeypatch.setattr(RUN, "test_began_s", time.time())


def load_coordinator(kafka):
    """Wait as a client does, which leaves errors in the journal that it has resolved."""
    waiting.until(lambda: not ask(kafka, FindCoordinatorRequest(key="g"), 3).error_code)
    waiting.until(lambda: not ask(kafka, OffsetFetchRequest(group_id="g", topics=[]), 7).error_code)


def counts(lines):
    """Return the lines about topics and groups without what only the journal knows, sorted."""
    kept = (e for e in lines[lines.index("Topics:") + 1 :] if e.startswith(("  ", "Group ")))
    return sorted(
        re.sub(r" \(a member left .*?\)", "", e) for e in kept if not e.startswith("    ")
    )


def edited(directory, **changes):
    """Write the file of one node, with other fields in its manifest."""
    fields = EMPTY._asdict() | {"format": archive.FORMAT, "nodes": [NODE]} | changes
    with zipfile.ZipFile(path := directory / "edited.kbroker", "w") as files:
        files.writestr(archive.MANIFEST, json.dumps(fields))
        files.writestr("1/0/meta.properties", "")
    return path
