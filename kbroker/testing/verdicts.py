"""Turns the checker's findings into the failure of a block or a test, and reports on chaos."""

import logging
import os
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from kbroker.harness.control.errors import ControlError
from kbroker.harness.control.reports import (
    NO_ACCOUNT,
    chaos_text,
    errors_of,
    findings_text,
    has_seen_nothing,
)

from .defaults import CHAOS_KEY, CHECK_KEY, DRILL_DIR_KEY, STRICT_KEY

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from kbroker.harness.control.messages import Fields

    from .remote import Remote

log = logging.getLogger("kbroker.check")

_running: list[Verdict] = []
_drilled: list[Remote] = []


class CheckFailed(AssertionError):
    """The checker has found errors of clients. The message is its report."""


class Verdict:
    """Reports the findings and the chaos of one broker or cluster. Each finding appears once."""

    def __init__(self, remote: Remote, *, has_check: bool, has_chaos: bool) -> None:
        self.id = os.urandom(8).hex()  # unique also among the workers of pytest-xdist
        self._remote = remote
        self._has_check = has_check
        self._has_chaos = has_chaos
        self._told: dict[tuple[str | None, ...], int] = {}  # the count of each kind
        self._told_unchecked: set[str] = set()
        self.seen: dict[str, int] | None = None  # as of the last judgement

    def judge(self, *, has_counts: bool = True) -> str:
        """Return the report if it has new warnings, notes or things not checked, or else "".

        It is a warning too if the checker has seen nothing. Raises CheckFailed for new errors, and
        ControlError if the broker does not respond.
        """
        __tracebackhide__ = True
        if not self._has_check:
            return ""
        text = self._judge(result := self._remote.call("findings", {}))
        return text if has_counts or not text else findings_text(result, has_counts=False)

    def _judge(self, result: Fields) -> str:
        __tracebackhide__ = True
        names = ("rule", "level", "client_id", "topic", "group")
        kinds = {tuple(each[name] for name in names): each for each in result["findings"]}
        # Tests may share a broker, and each one that makes the same error must fail.
        new = [
            each
            for kind, each in kinds.items()
            if kind not in self._told
            or (each["level"] == "error" and each["count"] > self._told[kind])
        ]
        self._told = {kind: each["count"] for kind, each in kinds.items()}
        has_new_gaps = not self._told_unchecked.issuperset(result["unchecked"])
        self._told_unchecked = set(result["unchecked"])
        is_newly_idle = self.seen is None and has_seen_nothing(result["seen"])
        self.seen = result["seen"]
        if errors_of({"findings": new}):
            raise CheckFailed("\n".join([result["report"], *self._chaos()]))
        return str(result["report"]) if new or has_new_gaps or is_newly_idle else ""

    def explain(self) -> str:
        """Return the checker's findings and what chaos did, for the report of a failed test."""
        try:
            return "\n".join(filter(None, [*self._explain_findings(), *self._chaos()]))
        except CheckFailed as error:
            return str(error)
        except ControlError as error:
            return f"The findings are not known. {error}"

    def _explain_findings(self) -> list[str]:
        if not self._has_check:
            return [NO_ACCOUNT]
        result = self._remote.call("findings", {})
        news = self._judge(result)
        # Errors that are not new have failed this test already, or an earlier one.
        return [news] if errors_of(result) else [result["report"], result["account"]]

    def preview(self) -> str:
        """Return the text of `explain` without marking the findings as reported."""
        other = Verdict(self._remote, has_check=self._has_check, has_chaos=self._has_chaos)
        return other.explain()

    def _chaos(self) -> list[str]:
        text = chaos_text(self._remote.call("chaos", {})) if self._has_chaos else ""
        return [text] if text else []


def verdicts(remote: Remote | None = None) -> list[Verdict]:
    """Return the verdicts of all running brokers and clusters, or only that of `remote`."""
    return [each for each in list(_running) if remote in (None, each._remote)]


def is_checked(settings: Mapping[str, str]) -> bool:
    return settings.get(CHECK_KEY, "").strip().lower() == "true"


@contextmanager
def drilling(remote: Remote, settings: Mapping[str, str]) -> Iterator[None]:
    """Have a broker that takes part in a drill give its final account after the block."""
    if DRILL_DIR_KEY not in settings:
        yield
        return
    _drilled.append(remote)
    try:
        yield
    finally:
        _drilled.remove(remote)
        _end_drill(remote)


def end_drills() -> None:
    """Have all brokers in a drill give their final accounts, before they are ended by force."""
    for remote in list(_drilled):
        _end_drill(remote)


def _end_drill(remote: Remote) -> None:
    with suppress(ControlError):  # its last account stays, and is marked as incomplete
        remote.call("clients_finished", {})


@contextmanager
def judging(remote: Remote, settings: Mapping[str, str]) -> Iterator[None]:
    """Raise CheckFailed after a block with errors. A block that fails by itself gets a note."""
    __tracebackhide__ = True
    has_check = is_checked(settings)
    is_strict = settings.get(STRICT_KEY, "").strip().lower() == "true"
    has_chaos = CHAOS_KEY in settings or is_strict  # one report covers both
    if not has_check and not has_chaos:
        yield
        return
    verdict = Verdict(remote, has_check=has_check, has_chaos=has_chaos)
    _running.append(verdict)
    try:
        yield
    except Exception as error:
        if text := verdict.explain():
            error.add_note(text)
        raise
    finally:
        _running.remove(verdict)
    if text := verdict.judge():
        log.warning("%s", text)  # not a Python warning, which a filter could turn into a failure
