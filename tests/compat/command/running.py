"""Runs `kbroker compat` as a user does, and looks at a broker from outside."""

import io
import json
import os
import subprocess
import sys
from contextlib import chdir, contextmanager, redirect_stderr, redirect_stdout
from dataclasses import dataclass

import pytest

from kbroker.cli import main
from kbroker.compat import apache, login
from kbroker.compat.leftovers import Asker
from kbroker.compat.raw import Connector
from kbroker.wire.messages.list_groups import ListGroupsRequest
from kbroker.wire.messages.metadata import MetadataRequest
from tests.kit.signals import restore_signals

TIMEOUT_S = 900


@dataclass
class Ended:
    status: int
    out: str
    err: str
    report: dict | None

    def outcomes(self):
        return {one["id"]: (one["outcome"], one["reason"]) for one in self.report["checks"]}

    @property
    def different(self):
        return [name for name, (outcome, _) in self.outcomes().items() if outcome == "different"]


class Running:
    def __init__(self, process, folder):
        self.process = process
        self._report = folder / "report.json"

    def ended(self):
        out, err = self.process.communicate(timeout=TIMEOUT_S)
        report = json.loads(self._report.read_text()) if self._report.exists() else None
        return Ended(self.process.returncode, out, err, report)


@contextmanager
def started(folder, bootstrap, *words, **variables):
    """Start the command in `folder`, where it writes report.json."""
    (folder / "report.json").unlink(missing_ok=True)
    command = [sys.executable, "-m", "kbroker", "compat", "--bootstrap", bootstrap]
    command += ["--as", apache.chosen().name]
    with subprocess.Popen(
        [*command, "--report", "report.json", *map(str, words)],
        cwd=folder,
        env=os.environ | variables,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        preexec_fn=restore_signals,
    ) as process:
        try:
            yield Running(process, folder)
        finally:
            process.kill()


def in_this_process(*words):
    """Return the command's status. This saves a start, and undoes what it sets for its process."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(login.FILE_VARIABLE, "")
        patch.setenv(login.FOLDER_VARIABLE, "")
        try:
            return main(["compat", "--as", apache.chosen().name, *map(str, words)])
        finally:
            login.chosen.cache_clear()


def compat(folder, bootstrap, *words):
    """Run the command in `folder`, where it writes report.json."""
    report, out, err = folder / "report.json", io.StringIO(), io.StringIO()
    report.unlink(missing_ok=True)
    with chdir(folder), redirect_stdout(out), redirect_stderr(err):
        status = in_this_process("--bootstrap", bootstrap, "--report", report.name, *words)
    found = json.loads(report.read_text()) if report.exists() else None
    return Ended(status, out.getvalue(), err.getvalue(), found)


def checks(*ids):
    return [f"--check={one}" for one in ids]


def names_on(broker):
    """Return the names of a broker's groups, and of its topics that are not internal."""
    with Asker(broker.host, broker.port, Connector(guard=None)) as asker:
        topics = asker.newest(MetadataRequest(topics=None)).topics
        groups = asker.newest(ListGroupsRequest()).groups
    return {t.name for t in topics if not t.is_internal} | {g.group_id for g in groups}
