"""The part of a report that counts tests by checklist item, by stock client and by API version.

`pytest compat --matrix` adds it to the document. compat/README.md describes its keys.
"""

from collections import Counter
from itertools import groupby
from typing import TYPE_CHECKING, Any

from .items import ITEMS
from .results import Outcome

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from .results import Check, Run

PASSED, FAILED, NOT_JUDGED = "passed", "failed", "not judged"
SIGNS = {PASSED: ".", FAILED: "!", NOT_JUDGED: "?"}
WHY_MAX = 5
WHY_CHARACTERS_MAX = 160


def matrix_of(run: Run) -> dict[str, Any]:
    """Return the keys that the matrix adds to the JSON report."""
    checks = run.checks
    return {
        "broker": run.target,
        "items": [
            {"item": item, "title": title, **_row(one for one in checks if item in one.items)}
            for item, title in ITEMS.items()
        ],
        "apis": [
            {"api": api, "version": v, **_row(one for one in checks if (api, v) in one.asked)}
            for api, v in sorted({pair for one in checks for pair in one.asked})
        ],
        "clients": [
            {"client": client, **_row(one for one in checks if one.client == client)}
            for client in sorted({one.client for one in checks if one.client})
        ],
        "others": _row(one for one in checks if not (one.items or one.client)),
    }


def matrix_lines(document: Mapping[str, Any]) -> list[str]:
    """Format the matrix for a terminal."""
    lines = [""]
    named = [(f"{row['item']}. {row['title']}", row) for row in document["items"]]
    named += [(f"client {row['client']}", row) for row in document["clients"]]
    for name, row in [*named, ("other tests", document["others"])]:
        verdict = FAILED.upper() if row["failed"] else row["verdict"]
        lines.append(f"{verdict:<11}{name}: {row['passed']} passed, {row['failed']} failed")
        lines += [f"{'':<15}{why}" for why in row["why"]]
    lines += ["", "API versions in raw requests (! failed, . passed, ? not judged)"]
    for api, rows in groupby(document["apis"], lambda row: row["api"]):
        marks = " ".join(f"{row['version']}{SIGNS[row['verdict']]}" for row in rows)
        lines.append(f"    {api:<26} {marks}")
    return lines


def _row(checks: Iterable[Check]) -> dict[str, Any]:
    """Count tests, and give the first failures and the reasons for skips.

    A test whose preparation failed counts as failed, as it does for pytest.
    """
    passed, failures, reasons = 0, [], Counter[str]()
    for check in checks:
        if check.differences:
            failure = check.differences[0].failure.partition("\n")[0]
            failures.append(f"{check.id.partition('/')[2]}: {_short(failure)}")
        elif check.outcome is Outcome.EQUAL:
            passed += 1
        else:
            reasons[_short(check.reason)] += 1
    why = failures[:WHY_MAX]
    if len(failures) > WHY_MAX:
        why.append(f"and {len(failures) - WHY_MAX} more")
    why += [f"{NOT_JUDGED}: {reason} ({count})" for reason, count in reasons.most_common()]
    return {
        "verdict": FAILED if failures else PASSED if passed else NOT_JUDGED,
        "passed": passed,
        "failed": len(failures),
        "not_judged": reasons.total(),
        "why": why,
    }


def _short(text: str) -> str:
    return " ".join(text.split())[:WHY_CHARACTERS_MAX]
