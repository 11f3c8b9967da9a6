"""Asks the brokers that run for the report of a failed test, and has them keep their data."""

import os
import sys
import traceback
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

from kbroker.harness.control.errors import ControlError
from kbroker.local.kept_files import NOT_KEPT, discard, publish
from kbroker.system.current_run import RUN

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .remote import Remote

PATIENCE_S: Final = 5.0
REPORT_PATIENCE_S: Final = 10.0  # longer than the hub waits for its nodes

_running: dict[Remote, Reporter] = {}
_held: dict[Remote, _Draft] = {}  # until the runner knows whether the test has failed


class _Draft(NamedTuple):
    """A report whose file, if it has one, is still hidden."""

    title: str
    lines: list[str]
    pending: str | None = None
    is_used: bool = False  # by the test
    is_left_out: bool = False  # since the test has used only other brokers

    def published(self) -> list[str]:
        return [*self.lines, publish(self.pending, RUN.began_s)] if self.pending else self.lines


@dataclass(slots=True)
class Reporter:
    """Reports on one broker or cluster."""

    remote: Remote
    title: str
    keep_dir: str | None
    has_kept: bool = False
    test: str = ""  # that has started the broker, for a failure without a name

    def draft(self, failed_test: str | None, began_s: float) -> _Draft:
        """Make the report. With a `keep_dir` and a test's name, even "", also keep the data."""
        has_failed = failed_test is not None
        needs_use = has_failed and began_s > 0
        try:
            lines = self._ask(began_s, has_failed=has_failed, needs_use=needs_use)
            is_used = bool(lines)
            if needs_use and not is_used:
                # If the test has used no broker at all, that may be why it has failed.
                if self._is_other_used(began_s):
                    return _Draft(self.title, [], is_left_out=True)
                lines = self._ask(began_s, has_failed=True, needs_use=False)
        except ControlError as error:
            return _Draft(self.title, [f"The state of the broker is not known. {error}"])
        if not has_failed or self.keep_dir is None:
            return _Draft(self.title, lines, None, is_used)
        self.has_kept = True
        about = {
            "test": failed_test or self.test,
            "report": "\n".join(lines),
            "run_began_s": RUN.began_s,
            "began_s": began_s,
        }
        try:
            pending = self.remote.call("keep", {"directory": self.keep_dir, **about})
        except ControlError as error:
            return _Draft(self.title, [*lines, f"{NOT_KEPT} {error}"], None, is_used)
        return _Draft(self.title, lines, pending, is_used)

    def _ask(self, began_s: float, *, has_failed: bool, needs_use: bool) -> list[str]:
        asked = {"has_failed": has_failed, "began_s": began_s, "needs_use": needs_use}
        lines: list[str] = self.remote.call("report", asked, REPORT_PATIENCE_S)
        return lines

    def _is_other_used(self, began_s: float) -> bool:
        if any(each.is_used for each in list(_held.values())):
            return True
        for other in [each for each in list(_running.values()) if each is not self]:
            with suppress(ControlError):  # its own report says why
                if other._ask(began_s, has_failed=True, needs_use=True):
                    return True
        return False

    def hold(self) -> None:
        """Report now, since the broker may be gone when the test's outcome is known."""
        if RUN.test is not None and self.remote not in _held:
            _held[self.remote] = self.draft(RUN.test, RUN.test_began_s)

    def keep_at_end(self, test: str = "") -> str:
        """Keep the data for a failure that no test runner has reported. Return the text, or ""."""
        if self.keep_dir is None or self.has_kept:
            return ""
        if RUN.test is not None:  # the test may expect this failure
            self.hold()
            return ""
        return "\n".join([self.title, *self.draft(test, 0).published()])


@contextmanager
def reporting(remote: Remote, bootstrap: str, keep_dir: str | None) -> Iterator[None]:
    """Include a broker or cluster in the reports during the block. Keep its data if that fails."""
    __tracebackhide__ = True
    reporter = _running[remote] = Reporter(remote, f"Kafka at {bootstrap}", keep_dir)
    try:
        yield
    except BaseException as error:
        if _is_failure(error) and (text := reporter.keep_at_end(_calling_test())):
            error.add_note(text)
        raise
    finally:
        del _running[remote]


def reporter_of(remote: Remote) -> Reporter:
    """Return the reporter of a broker. Raises ControlError if another thread has stopped that."""
    try:
        return _running[remote]
    except KeyError:
        raise ControlError("The broker has stopped.") from None


def sections(failed_test: str | None = None) -> Iterator[tuple[str, str]]:
    """Yield a title and a text for each broker or cluster that has something to report."""
    drafts = dict(_held)
    for remote, reporter in list(_running.items()):
        drafts[remote] = drafts.get(remote) or reporter.draft(failed_test, RUN.test_began_s)
    _held.clear()
    for draft in drafts.values():
        if lines := draft.published():
            yield draft.title, "\n".join(lines)


def hold_reports(error: BaseException) -> None:
    """Report on all brokers for the next call of `sections`, if `error` is a failure."""
    for reporter in list(_running.values()) if _is_failure(error) else ():
        reporter.hold()


def drop_held_reports() -> None:
    while _held:
        if pending := _held.popitem()[1].pending:
            discard(pending)


def _calling_test() -> str:
    """Return the name of the test function on the stack, or else of the program."""
    codes = (frame.f_code for frame, _ in traceback.walk_stack(sys._getframe()))
    names = (each.co_qualname for each in codes if each.co_name.startswith("test"))
    return next(names, os.path.basename("".join(sys.argv[:1])))


def _is_failure(error: BaseException) -> bool:
    # By name, to import no test runner: pytest's failure is no Exception, and unittest's skip is.
    name = type(error).__name__
    return name == "Failed" or (isinstance(error, Exception) and name != "SkipTest")
