"""Formats the results of the test operations `findings` and `chaos` as text.

A test's process imports this module, so it must import neither Trio nor the checker.
"""

from itertools import groupby
from typing import TYPE_CHECKING, Final

from kbroker.common.text import count_text, printable

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from .messages import Fields

INCIDENTS_SHOWN_MAX: Final = 8
NAME_CHARACTERS_MAX: Final = 100
NO_ACCOUNT: Final = "With the checker on, this report lists your clients' failed requests."
_CAVEAT: Final = "The checker sees only requests, so your application may still have a bug."
EVICTED_TEXT: Final = "had a member evicted"
_SENTENCES: Final = {
    "redelivered": "{who} got {offsets} of {place} again after {cause}",
    "unacknowledged": "{who} got {cause} for a write that was stored, at {offsets} of {place}",
    "refused": "{who} got {cause} for a write to {place} that was not stored",
    "commit-failed": "{who} got {cause} for a commit",
    "evicted": f"{{who}} {EVICTED_TEXT}",
    "request-failed": "{who} got {cause} for {api}",
    "short-fetch": "{who} got only {offsets} of {place} in one fetch, although there were more",
}


def errors_of(findings: Fields) -> list[Fields]:
    return [each for each in findings["findings"] if each["level"] == "error"]


def has_seen_nothing(seen: Mapping[str, int]) -> bool:
    """Return True if no client has produced, fetched or committed anything."""
    return not any(count for name, count in seen.items() if name != "clients")


def seen_text(seen: Mapping[str, int]) -> str:
    """Summarize the client traffic that the checker has seen, or warn that there was none."""
    clients = count_text(seen["clients"], "client")
    if has_seen_nothing(seen):
        what = f"{clients}, but no records or commits" if seen["clients"] else "no client"
        return (
            f"Warning: kbroker had nothing to check. It saw {what}, apart from its own commands "
            "and test operations. Does the application use this broker's address?"
        )
    return (
        f"The checker saw {clients}, {count_text(seen['records_produced'], 'record')} produced and "
        f"{seen['records_fetched']} fetched, {count_text(seen['commits'], 'commit')} and "
        f"{count_text(seen['transactions'], 'transaction')}."
    )


def findings_text(result: Fields, *, has_counts: bool = True) -> str:
    """Describe the findings by level, what the checker has seen, and what it did not check.

    Without `has_counts`, what it has seen is left out, unless that is nothing.
    """
    from kbroker.harness.check.findings import CheckFinding  # only a value, and rarely needed

    lines, is_idle = [], has_seen_nothing(result["seen"])
    for level, found in groupby(result["findings"], lambda each: each["level"]):
        texts = [str(CheckFinding(**each)) for each in found]
        lines.append(f"kbroker found {count_text(len(texts), level)}:")
        lines += [f"  {line}" for each in texts for line in each.splitlines()]
    if not result["findings"] and not is_idle:
        lines.append("kbroker found no mistakes.")
    if result["allowed"]:
        lines.append(f"Not shown: {count_text(result['allowed'], 'allowed finding')}.")
    if has_counts or is_idle:
        lines.append(seen_text(result["seen"]))
    return "\n".join(lines + [f"Not checked: {each}" for each in result["unchecked"]])


def incident_text(incident: Fields) -> str:
    """Describe an incident, such as a failed commit or an eviction, without a full stop.

    `incident` is an item of `incidents` in the result of the operation `findings`.
    """
    group, first, last = incident["group"], incident["first_offset"], incident["last_offset"]
    name = _name(incident["client_id"] if group is None else group)
    text = _SENTENCES[incident["kind"]].format(
        who=f'client "{name}"' if group is None else f"group {name}",
        offsets=f"offset {first}" if first == last else f"offsets {first} to {last}",
        place=f"{_name(incident['topic'] or '')}-{incident['partition']}",
        cause=incident["cause"],
        api=incident["api"],
    )
    return f"{text} ({incident['count']} times in all)" if incident["count"] > 1 else text


def _name(text: str) -> str:
    """Truncate and escape a client id, group or topic name so that it fits on one line."""
    return printable(text[:NAME_CHARACTERS_MAX]) + ("..." if text[NAME_CHARACTERS_MAX:] else "")


def account_text(incidents: Sequence[Fields]) -> str:
    """List the failed requests, redeliveries and evictions that the application's clients met.

    The text is for a test that has failed although the checker found no error.
    """
    if not incidents:
        return f"The checker saw no failed write or commit, and no eviction.\n{_CAVEAT}"
    # The first of each kind comes before the second of any, so that one kind cannot hide the rest.
    kinds = [each["kind"] for each in incidents]
    ranked = sorted(range(len(kinds)), key=lambda at: at - kinds.index(kinds[at]))
    lines = [incident_text(incidents[at]) for at in sorted(ranked[:INCIDENTS_SHOWN_MAX])]
    if len(incidents) > len(lines):
        lines.append(f"and {len(incidents) - len(lines)} more")
    listed = "\n  ".join(["The application was put through this:", *lines])
    return f"{listed}\n{_CAVEAT}"


def chaos_text(chaos: Fields) -> str:
    """Describe the faults that chaos mode injected and the requests that strict mode refused.

    Returns "" if chaos mode is off and nothing was refused.
    """
    refusals = chaos["strict_refusals"]
    total = sum(refusals.values())
    parts = [] if chaos["seed"] is None else [_hits_text(chaos, total)]
    if refusals:
        lines = [f"{kind} ({count_text(count, 'time')})" for kind, count in refusals.items()]
        title = f"kbroker.strict refused {count_text(total, 'request')}:"
        parts.append("\n  ".join([title, *lines]))
    return "\n".join(parts)


def _hits_text(chaos: Fields, refusals: int) -> str:
    """List the faults that chaos mode injected, as `kbroker control` commands that replay them."""
    commands = chaos["commands"]
    faults = count_text(chaos["hits"] + refusals, "fault")
    title = f"kbroker's chaos with random seed {chaos['seed']} provoked {faults}"
    if refusals:
        title += f", {refusals} through kbroker.strict"
        title += f" and {chaos['hits']} as fault rules" if commands else ""
    if len(commands) < chaos["hits"]:
        title += f", of which these are the first {len(commands):,}"
    return "\n  ".join([f"{title}{':' if commands else '.'}", *commands])
