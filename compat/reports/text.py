"""The report as text: the summary for a terminal, and JUnit XML."""

import json
from collections import Counter
from typing import TYPE_CHECKING, Any

from kbroker.common.markup import element, junit_document
from kbroker.common.text import count_text, cut, printable

from .circumstances import structs
from .labels import readable, readable_outcome, readable_path, readable_step
from .matrix import matrix_lines
from .results import Outcome

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.compat.tree import Tree

    Document = Mapping[str, Any]

FINDINGS_MAX = 10  # in the terminal, and for one check in JUnit
REASONS_MAX = 4
OUTPUT_LINES_MAX = 5
LINE_CHARACTERS_MAX = 600
COLUMNS = [outcome.name.lower() for outcome in Outcome]


def headline(document: Document) -> str:
    """Return how many checks differ, for how many causes, and how many have no verdict."""
    if document["ended"]:
        return f"The run is incomplete: {document['ended']}"
    totals, every = document["totals"], len(document["checks"])
    shares = [
        f"{words}: {totals[key]} of all {every} checks ({percent(totals[key], every)})."
        for key, words in (("not_judged", "Not judged"), ("not_supported", "Not supported"))
        if totals[key]
    ]
    if excused := excused_count(document):
        verb = "differs" if excused == 1 else "differ"
        shares.insert(0, f"{count_text(excused, 'other check')} {verb} and cannot be judged.")
    return " ".join([_verdict(document), *shares])


def excused_count(document: Document) -> int:
    """Count the checks that differ, and have no verdict because the broker may not be to blame."""
    return sum(check["excused"] for check in document["checks"])


def percent(part: int, whole: int) -> str:
    """Format a share, without rounding some to none or most to all."""
    rounded = round(100 * part / whole) if whole else 0
    if part and not rounded:
        return "under 1%"
    return "over 99%" if part < whole and rounded == 100 else f"{rounded}%"


def _verdict(document: Document) -> str:
    totals, findings, reference = (document[key] for key in ("totals", "findings", "reference"))
    judged = count_text(totals["equal"] + totals["different"], "judged check")
    is_sure = not excused_count(document)
    if not findings and is_sure:
        return f"No differences from {reference} in {judged}."
    differ = f"{totals['different']} of {judged} differ{'s' * (totals['different'] == 1)}"
    if not findings:
        return f"{judged} {'is' if totals['equal'] == 1 else 'are'} equal to {reference}."
    ranks = Counter(one["severity"] for one in findings if not one["accepted"])
    accepted = len(findings) - ranks.total()
    if not ranks:
        start = f"No new differences from {reference}: {differ}"
        start = start if is_sure else f"{differ} from {reference}"
        return f"{start}, and the baseline accepts the {count_text(accepted, 'cause')}."
    affected = {check_id for one in findings for check_id in one["steps"]}
    unprepared = sum(
        check["id"] in affected and check["outcome"] != Outcome.DIFFERENT
        for check in document["checks"]
    )
    more = f", and {unprepared} more could not be prepared" if unprepared else ""
    causes = count_text(ranks.total(), "new cause" if accepted else "cause")
    ranked = ", ".join(f"{rank}: {number}" for rank, number in ranks.items())
    known = f", and {accepted} that the baseline accepts" if accepted else ""
    return f"{differ} from {reference}{more}. The differences have {causes} ({ranked}){known}."


def reasons_text(finding: Document) -> str:
    """Return why the baseline accepts a finding."""
    return " ".join(finding["reasons"]) or "The baseline gives no reason."


def remarks(document: Document) -> list[str]:
    """Return the run's notes, why checks have no verdict, and what it left behind."""
    found = list(document["notes"])
    if rows := unjudged(document):
        share = f"{sum(count for *_, count in rows)} of {len(document['checks'])}"
        reasons = "; ".join(f"{cut(why, 100)} ({count})" for _, why, count in rows[:REASONS_MAX])
        found.append(f"{share} checks have no verdict. The commonest reasons: {reasons}.")
    if left := document["left_behind"]:
        found.append(f"Could not be removed: {', '.join(left)}")
    return found


def unjudged(document: Document) -> list[tuple[str, str, int]]:
    """Return (outcome, reason, number of checks) for the checks without a verdict."""
    counts = Counter(
        (check["outcome"], check["reason"])
        for check in document["checks"]
        if check["outcome"] in (Outcome.NOT_SUPPORTED, Outcome.NOT_JUDGED)
    )
    return [(*key, count) for key, count in counts.most_common()]


def as_summary(document: Document) -> str:
    lines = [f"{'area':<16}" + "".join(f"{outcome:>15}" for outcome in Outcome)]
    for row in [*document["areas"], {"area": "total", **document["totals"]}]:
        lines.append(f"{row['area']:<16}" + "".join(f"{row[key]:>15}" for key in COLUMNS))
    lines += matrix_lines(document) if "items" in document else []
    new = [finding for finding in document["findings"] if not finding["accepted"]]
    for finding in new[:FINDINGS_MAX]:
        lines += ["", *_finding(finding)]
    if len(new) > FINDINGS_MAX:
        option = "--matrix" if "items" in document else "--report"
        lines += ["", f"... and {len(new) - FINDINGS_MAX} more; {option} FILE.html has them."]
    if reasons := Counter(reasons_text(one) for one in document["findings"] if one["accepted"]):
        lines += ["", "Accepted by the baseline:"]
        for reason, count in reasons.most_common(FINDINGS_MAX):
            lines.append(f"  {reason} ({count_text(count, 'cause')})")
        lines += ["  ..."] * (len(reasons) > FINDINGS_MAX)
    if gone := document["no_longer_different"]:
        lines += ["", f"No longer different, so remove from the baseline ({len(gone)}):"]
        lines += [f"  {one['step']}: {one['field']}" for one in gone[:FINDINGS_MAX]]
        lines += ["  ..."] * (len(gone) > FINDINGS_MAX)
    lines += ["", *remarks(document), *_quoted(headline(document))]
    # Line breaks are escaped too, so that a broker's text cannot pose as a line of the summary.
    shown = (printable(cut(line, LINE_CHARACTERS_MAX)) for line in lines)
    return "\n".join(shown) + "\n"


def as_junit(document: Document) -> str:
    """Format a suite for each area and a case for each check. Accepted differences are skipped."""
    findings: dict[str, list[Document]] = {}
    for finding in document["findings"]:
        for check_id in finding["steps"]:
            findings.setdefault(check_id, []).append(finding)
    suites = {row["area"]: element("testsuite", name=row["area"]) for row in document["areas"]}
    for check in document["checks"]:
        case = element("testcase", classname=check["area"], name=check["id"])
        suites[check["area"]].append(case)
        found = findings.get(check["id"], [])
        if new := [finding for finding in found if not finding["accepted"]]:
            text = "\n\n".join("\n".join(_finding(finding)) for finding in new[:FINDINGS_MAX])
            case.append(element("failure", text, message=new[0]["title"], type=new[0]["severity"]))
        elif found:
            message = f"in the baseline: {found[0]['title']}. {reasons_text(found[0])}"
            case.append(element("skipped", message=message))
        elif check["outcome"] != Outcome.EQUAL:
            case.append(element("skipped", message=f"{check['outcome']}: {check['reason']}"))
    root = element(
        "testsuites", *suites.values(), name="kbroker compat", time=str(document["seconds"])
    )
    if document["ended"]:
        error = element("error", message=document["ended"])
        case = element("testcase", error, classname="run", name="the run is complete")
        root.append(element("testsuite", case, name="run"))
    return junit_document(root)


def clients_text(finding: Document) -> str:
    parts = ("Fails", finding["failing_clients"]), ("This version is sent by", finding["sent_by"])
    return " ".join(f"{words}: {', '.join(names)}." for words, names in parts if names)


def request_text(exchange: Document) -> str:
    """Name a request of a preparation, with the configs and flags that it sets."""
    found = list(structs(exchange["request"]))
    parts = [f"{one['name']}={one['value']}" for one in found if {"name", "value"} <= one.keys()]
    parts += [name for one in found for name, value in one.items() if value is True]
    return f"{exchange['api']} ({', '.join(parts)})" if parts else str(exchange["api"])


def step_text(example: Document) -> str:
    """Return the name of an example's step, with its abbreviations spelled out."""
    return readable_step(*(example[key] for key in ("step", "api", "version", "request")))


def field_rows(example: Document) -> list[tuple[str, Tree, Tree]]:
    """Return the path and both values of each differing field, with words for placeholders."""
    rows = []
    for one in example["topic_errors"] or example["fields"]:
        path, values = one["path"], (one["expected"], one["actual"])
        if example["failure"]:  # the values of tests are not normalised
            rows.append((path or "result", *values))
        else:
            expected, actual = (readable(v if path else readable_outcome(v)) for v in values)
            rows.append((readable_path(path), expected, actual))
    return rows


def _quoted(text: str) -> list[str]:
    """Return a text's lines. All but the first are marked, since they may be the broker's."""
    first, *others = text.split("\n")
    return [first, *(f"    | {line}" for line in others if line)]


def _finding(finding: Document) -> list[str]:
    times = f" ({finding['count']} times)" if finding["count"] > 1 else ""
    lines = [f"[{finding['severity']}] {finding['title']}{times}", f"  {finding['why']}"]
    if clients := clients_text(finding):
        lines.append(f"  {clients}")
    if example := finding["example"]:
        if earlier := example["preparation"]:
            lines.append(f"  after:  {', '.join(dict.fromkeys(map(request_text, earlier)))}")
        if example["step"]:
            lines.append(f"  step:   {step_text(example)}")
        if example["failure"]:
            failure = _quoted(f"  failed: {example['failure']}")
            lines += failure if finding["is_crash"] else failure[:1]
        show = str if example["failure"] else json.dumps  # a test's values are text already
        for path, *values in field_rows(example)[:2]:
            expected, actual = (cut(show(one), 120) for one in values)
            lines.append(f"  {path}: expected {expected}, got {actual}")
        if printed := example["output"][-OUTPUT_LINES_MAX:]:
            lines += _quoted("\n".join(["  the last that the broker printed meanwhile:", *printed]))
    if others := [one["title"] for one in finding["symptoms"][1:]]:
        lines.append(f"  also:   {cut('; '.join(others), 200)}")
    return [*lines, f"  repeat: {finding['repeat']}"] if finding["repeat"] else lines
