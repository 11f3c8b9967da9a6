"""What the report of a failed test says about the brokers that run: last errors, and groups."""

from __future__ import annotations

from contextlib import contextmanager
from itertools import groupby
from typing import TYPE_CHECKING, Final

from kbroker.common.text import count_text
from kbroker.harness.control.errors import ControlError

from .results import Request, group_from

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .remote import Remote

REQUESTS_MAX: Final = 200
LINES_MAX: Final = 20  # of errors, and of groups
PATIENCE_S: Final = 5.0

_running: dict[Remote, str] = {}  # the bootstrap address of each


@contextmanager
def reporting(remote: Remote, bootstrap: str) -> Iterator[None]:
    """Include a broker or cluster in the reports during the block."""
    _running[remote] = bootstrap
    try:
        yield
    finally:
        del _running[remote]


def sections() -> Iterator[tuple[str, str]]:
    """Yield a title and a text for each broker or cluster that has something to report."""
    for remote, bootstrap in list(_running.items()):
        if lines := report_lines(remote):
            yield f"Kafka at {bootstrap}", "\n".join(lines)


def report_lines(remote: Remote) -> list[str]:
    """Describe the last errors and the groups of one broker or cluster."""
    lines: list[str] = []
    try:
        lines += _errors(remote)
        lines += _groups(remote)
    except ControlError as error:
        lines.append(f"The state of the groups is not known. {error}")
    return lines


def _errors(remote: Remote) -> list[str]:
    found = remote.call("requests", {"failed": True, "last": REQUESTS_MAX}, PATIENCE_S)["requests"]
    requests = [Request(**each) for each in found]
    runs = groupby(_describe(each) for each in requests if not _is_normal(each))
    lines = [f"  {len(list(run))} x {text}" for text, run in runs]
    return ["Last errors:", *lines[-LINES_MAX:]] if lines else []


def _is_normal(request: Request) -> bool:
    """Return True for the first JoinGroup of a member, which only asks for an id (KIP-394)."""
    return request.errors == ["MEMBER_ID_REQUIRED"] and not request.faults


def _describe(request: Request) -> str:
    what = " ".join([request.api, *request.groups, *request.topics])
    how = ", ".join(request.errors) or request.outcome
    rules = "".join(f" (fault rule {each})" for each in request.faults)
    return f"{what} from {request.client_id} to node {request.node}: {how}{rules}"


def _groups(remote: Remote) -> list[str]:
    lines = []
    for group in map(group_from, remote.call("groups", {}, PATIENCE_S)["groups"][:LINES_MAX]):
        lag = f"lag {group.lag}" if group.offsets else "no committed offsets"
        members = count_text(len(group.members), "member")
        lines.append(f"Group {group.group_id}: {group.state}, {members}, {lag}")
        for member in group.members[:LINES_MAX]:
            assigned = ", ".join(f"{topic}-{index}" for topic, index in member.partitions)
            lines.append(f"  {member.client_id}: {assigned or 'no partitions'}")
    return lines
