"""Runs `kbroker compat` as a user does, and looks at a broker from outside."""

import json
import os
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import dataclass

from compat import apache
from compat.leftovers import Asker
from kbroker.wire.messages.list_groups import ListGroupsRequest
from kbroker.wire.messages.metadata import MetadataRequest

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
    ) as process:
        try:
            yield Running(process, folder)
        finally:
            process.kill()


def compat(folder, bootstrap, *words, **variables):
    with started(folder, bootstrap, *words, **variables) as running:
        return running.ended()


def checks(*ids):
    return [f"--check={one}" for one in ids]


def names_on(broker):
    """Return the names of a broker's groups, and of its topics that are not internal."""
    with Asker(broker.host, broker.port) as asker:
        topics = asker.newest(MetadataRequest(topics=None)).topics
        groups = asker.newest(ListGroupsRequest()).groups
    return {t.name for t in topics if not t.is_internal} | {g.group_id for g in groups}
