"""What `kbroker compat` tells its user: a summary, report files and the exit status."""

import json
import sys
from typing import TYPE_CHECKING, Any

from .baseline import Baseline, BaselineError, read_baseline
from .document import document_of
from .page import as_html, as_markdown
from .renewing import renewed
from .text import as_junit, as_summary

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from pathlib import Path

    from .results import Run

FORMS: Mapping[str, Callable[[Mapping[str, Any]], str]] = {
    ".html": as_html,
    ".json": lambda document: json.dumps(document, indent=1) + "\n",
    ".xml": as_junit,
    ".md": as_markdown,
}
SUFFIXES = tuple(FORMS)


def conclude(
    run: Run,
    *,
    baseline: Baseline | None = None,
    reports: Sequence[Path] = (),
    write_baseline: Path | None = None,
) -> int:
    """Write the files, print the summary, and return the exit status.

    The caller has checked that each report's name ends in one of SUFFIXES. A file that cannot be
    written makes the status 2, and does not keep the others from being written.
    """
    document = document_of(run, baseline)
    problems = [write_report(document, path) for path in reports]
    has_verdicts = document["totals"]["equal"] or document["findings"]
    if write_baseline and document["ended"] and not (run.is_out_of_time and has_verdicts):
        problems.append(f"{write_baseline} is not written, since the run is incomplete")
    elif write_baseline:
        problems.append(_renew(write_baseline, run, baseline))
    encoding = sys.stdout.encoding or "utf-8"
    print(as_summary(document).encode(encoding, "backslashreplace").decode(encoding), end="")
    for problem in filter(None, problems):
        print(f"kbroker compat: {problem}", file=sys.stderr)
    return 2 if any(problems) else document["status"]


def write_report(document: Mapping[str, Any], path: Path) -> str | None:
    """Write a report in the format of the file's suffix. Return an error message, or None."""
    return _write(path, FORMS[path.suffix.lower()](document))


def _renew(path: Path, run: Run, baseline: Baseline | None) -> str | None:
    """Write a baseline with the reasons of the old ones. Return the problem, if there is one."""
    try:
        old = read_baseline(path) if path.is_file() and path.stat().st_size else None
    except BaselineError as error:
        return f"{error}; it is left as it is"
    both = [one for one in (baseline, old) if one]
    entries = {(entry.steps, entry.fields): entry for one in both for entry in one.entries}
    known = Baseline(list(entries.values()), frozenset(i for one in both for i in one.not_judged))
    return _write(path, renewed(known if both else None, run.checks).text())


def _write(path: Path, text: str) -> str | None:
    try:
        path.write_text(text, "utf-8", newline="")
    except OSError as error:
        return f"cannot write {path}: {error.strerror}"
    return None
