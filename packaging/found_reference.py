"""Renders the lists of docs/client-bugs.md from the table of known bugs."""

import textwrap
from typing import TYPE_CHECKING

from kbroker.harness.check.libraries.known_bugs import SECTIONS

if TYPE_CHECKING:
    from kbroker.harness.check.libraries.rows import KnownBug

_TESTS = {"": "", "bug": " Tested.", "fix": " Tested, also with the fix."}


def lists() -> dict[str, str]:
    """Return the lists by the names of their markers."""
    return {marker: "\n".join(map(_entry, bugs)) for marker, bugs in SECTIONS.items()}


def _entry(bug: KnownBug) -> str:
    first, *others = bug.scenarios
    text = " ".join(
        filter(
            None, [f"**{bug.subject}** {bug.symptom}.", bug.detail, bug.fix and f"Fix: {bug.fix}."]
        )
    )
    shown = f"{bug.program} --only {first}" if bug.program else first
    scenarios = ", ".join(f"`{each}`" for each in (shown, *others))
    lines = textwrap.wrap(text, 118, break_long_words=False, break_on_hyphens=False)
    lines.append(f"See {scenarios}.{_TESTS[bug.test]}")
    if bug.id:
        lines.append(f"Id: `{bug.id}`.")
    return "- " + "\n  ".join(lines)
