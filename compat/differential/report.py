"""Format the result of a comparison for a terminal."""

import re
from collections import Counter
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from kbroker.compat.compare import Difference

    from .run import Report

VALUE_SHOWN_MAX = 400
STEPS_SHOWN_MAX = 6
INDEX = re.compile(r"\[\d+\]")


def as_text(report: Report) -> str:
    """Format the grouped differences, the steps that were not compared, and the totals."""
    lines = []
    alike: dict[tuple[str, ...], list[Difference]] = {}
    for one in report.differences:
        path = INDEX.sub("[n]", one.path)
        what = one.scenario, one.api, path, _short(one.left), _short(one.right)
        alike.setdefault(what, []).append(one)
    requests = {(p.scenario, p.step, p.api, p.version): p.request for p in report.partings}
    for (scenario, api, path, left, right), found in alike.items():
        steps = ", ".join(one.step for one in found[:STEPS_SHOWN_MAX])
        if len(found) > STEPS_SHOWN_MAX:
            steps += f" and {len(found) - STEPS_SHOWN_MAX} more"
        first = found[0]
        request = requests[first.scenario, first.step, first.api, first.version]
        lines.append(f"{scenario}: {steps}")
        lines.append(f"    {api} {path or '(whole answer)'}")
        lines.append(f"        {report.left}  {left}")
        lines.append(f"        {report.right}  {right}")
        lines.append(f"        request: {_short(request)}")
    lines += _not_compared(report)
    chosen = Counter(choice.name for choice, _ in report.chosen)
    for name, count in sorted(chosen.items()):
        lines.append(f"meant (docs/differences.md): {name}: {count} fields")
    return "\n".join([*lines, _totals(report)]) + "\n"


def _not_compared(report: Report) -> list[str]:
    lines = []
    if report.only_left:
        lines.append(f"only {report.left} serves: {', '.join(report.only_left)}")
    if report.only_right:
        lines.append(f"only {report.right} serves: {', '.join(report.only_right)}")
    if report.left_out:
        lines.append(
            f"not compared: {len(report.left_out)} steps of the recording, at versions that "
            f"{report.right} does not serve"
        )
    if report.lacking:
        lines.append(f"{len(report.lacking)} steps are not in the recording, record it again:")
        lines += [f"    {step}" for step in report.lacking[: 2 * STEPS_SHOWN_MAX]]
    return lines


def _totals(report: Report) -> str:
    return (
        f"{len(report.scenarios)} scenarios, {report.steps} steps, "
        f"{len(report.differences)} differences, {report.seconds:.1f} s"
    )


def _short(value: object) -> str:
    text = repr(value)
    return text if len(text) <= VALUE_SHOWN_MAX else text[:VALUE_SHOWN_MAX] + "..."
