"""Runs one variant of an application under kbroker, and judges the outcome."""

import json
import re
import subprocess
import sys
import tempfile
from contextlib import nullcontext
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import NamedTuple

from tests.interop.runner import drill

from . import commands, naming

CHECK_FAILED_STATUS = 65


class Found(NamedTuple):
    level: str
    rule: str
    cause: str = ""


@dataclass(frozen=True)
class Outcome:
    has_failed: bool  # the team's test or, of drills, any drill
    findings: list[Found]  # errors and warnings
    output: str
    drills: list[dict] = field(default_factory=list)  # as in the file of `kbroker drill --json`

    def to_json(self):
        return json.dumps(asdict(self))

    @classmethod
    def from_json(cls, text):
        saved = json.loads(text)
        return cls(**saved | {"findings": [Found(*each) for each in saved["findings"]]})

    def verdict(self, mistake):
        """Say what became of a faulty application."""
        for each in sorted(self.findings):  # errors first
            if naming.names(mistake, each.rule, each.cause):
                return f"named ({each.level}: {each.rule})"
        others = f" ({_listed(self.findings)})" if self.findings else ""
        return ("failed" if self.has_failed else "passed") + others

    def blame(self):
        """Say what is held against a twin, or return an empty string."""
        # These are true of some twins, and their teams accept them: SIGTERM ends them before their
        # last commit, or librdkafka stores a retry under a new epoch.
        accepted = {("warning", "duplicated"), ("warning", "stored-twice")}
        findings = [each for each in self.findings if (each.level, each.rule) not in accepted]
        return _listed(findings) or ("failed" if self.has_failed else "")


def checked(mistake, *, is_twin, seed=None):
    """Run the team's test with `kbroker run --check`, and with chaos if there is a seed."""
    with tempfile.TemporaryDirectory() as folder:
        options = {"check": True, "chaos": seed, "allow": naming.ALLOWED.get(mistake.id, [])}
        options |= commands.as_test(mistake, Path(folder), is_twin=is_twin)
        command = [sys.executable, "-m", "kbroker", "run", *commands.words(options)]
        done = subprocess.run(command, capture_output=True, text=True, cwd=folder, check=False)
    output = done.stdout + done.stderr
    if "The checker saw" not in done.stderr:
        raise RuntimeError(f"kbroker has checked nothing of {mistake.id}:\n{output}")
    sections = re.findall(
        r"^kbroker found \d+ (error|warning)s?:\n((?:  .*\n)+)", done.stderr, re.M
    )
    findings = [
        Found(level, rule)
        for level, text in sections
        for rule in re.findall(r"^  ([\w-]+):", text, re.M)
    ]
    return Outcome(done.returncode not in (0, CHECK_FAILED_STATUS), findings, output)


def drilled(mistake, use, *, is_twin, drills=None, budget_s=None):
    """Run `kbroker drill`. `use` is `as_test`, `as_service` or `in_rounds` of `commands`."""
    keys = {"allow": naming.ALLOWED.get(mistake.id, []), "only": drills or []}
    if budget_s is not None and use is not commands.as_test:
        keys["budget"] = budget_s
    run = drill(
        lambda folder: nullcontext(use(mistake, folder, is_twin=is_twin)), capture=True, **keys
    )
    findings = [
        Found(each.level, each.rule, each.cause)
        for result in run.report.drills
        for each in result.findings
        if each.level != "note"
    ]
    return Outcome(run.status != 0, findings, run.output, json.loads(run.saved)["drills"])


def _listed(findings):
    return ", ".join(sorted({f"{each.level}: {each.rule}" for each in findings}))
