"""Names the placeholders that a service got as text, if its calm run fails."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from kbroker.drills.run.surroundings import placeholders_left
from kbroker.drills.wording import COMMAND_FAILED

if TYPE_CHECKING:
    from kbroker.drills.options import Options
    from kbroker.drills.results import DrillFinding


def with_placeholders_left(options: Options, finding: DrillFinding) -> DrillFinding:
    """Add the first such placeholder to a finding on a service that does not work.

    The finding keeps its own fix, since the braces may be the user's.
    """
    texts = {
        "the command": " ".join(options.command),
        "--setup": options.setup or "",
        "--results": options.results or "",
    }
    left = [(e, place) for place, text in texts.items() for e in placeholders_left(options, text)]
    if not left or finding.rule not in (COMMAND_FAILED, "stuck"):
        return finding
    name, place = left[0]
    return replace(
        finding,
        message=f"{name} in {place} was left as text. {finding.message}",
        cause="Placeholders are replaced only with --env, --link, --feed or --template.",
        fix=f"add any --env, such as 'JOB={{job}}'. If {name} is meant as text, {finding.fix}",
    )
