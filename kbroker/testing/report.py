"""Asks the brokers that run for the report of a failed test, and has them keep their data."""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from kbroker.harness.control.errors import ControlError

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .remote import Remote

PATIENCE_S: Final = 5.0
REPORT_PATIENCE_S: Final = 10.0  # longer than the hub waits for its nodes

_running: dict[Remote, Reporter] = {}


@dataclass(slots=True)
class Reporter:
    """Reports on one broker or cluster."""

    remote: Remote
    title: str
    keep_dir: str | None
    has_kept: bool = False

    def lines(self, failed_test: str | None = None) -> list[str]:
        """Return the report. With a `keep_dir` and a test's name, even "", also keep the data."""
        lines: list[str] = []
        has_failed = failed_test is not None
        try:
            lines += self.remote.call("report", {"has_failed": has_failed}, REPORT_PATIENCE_S)
            if has_failed and self.keep_dir is not None:
                self.has_kept = True
                about = {"test": failed_test, "report": "\n".join(lines)}
                lines.append(self.remote.call("keep", {"directory": self.keep_dir, **about}))
        except ControlError as error:
            lines.append(f"The state of the broker is not known. {error}")
        return lines

    def keep_at_end(self) -> str:
        """Keep the data for a failure that no test runner has reported. Return the text, or ""."""
        if self.keep_dir is None or self.has_kept:
            return ""
        return "\n".join([self.title, *self.lines("")])


@contextmanager
def reporting(remote: Remote, bootstrap: str, keep_dir: str | None) -> Iterator[None]:
    """Include a broker or cluster in the reports during the block. Keep its data if that fails."""
    __tracebackhide__ = True
    reporter = _running[remote] = Reporter(remote, f"Kafka at {bootstrap}", keep_dir)
    try:
        yield
    except BaseException as error:
        if _is_failure(error) and (text := reporter.keep_at_end()):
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
    for reporter in list(_running.values()):
        if lines := reporter.lines(failed_test):
            yield reporter.title, "\n".join(lines)


def _is_failure(error: BaseException) -> bool:
    # By name, to import no test runner: pytest's failure is no Exception, and unittest's skip is.
    name = type(error).__name__
    return name == "Failed" or (isinstance(error, Exception) and name != "SkipTest")
