"""Warns a test of the exceptions that its broker or cluster has contained."""

import warnings
from contextlib import contextmanager
from typing import TYPE_CHECKING

from kbroker.common.failures import failures_text
from kbroker.harness.control.errors import ControlError

from .report import PATIENCE_S

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .remote import Remote


class BrokerWarning(UserWarning):
    """A broker has had an unexpected exception (a bug in kbroker), or could not be asked."""


def failures_of(remote: Remote) -> str:
    """Describe the contained exceptions of all nodes, also of those that have ended.

    If the broker does not respond, the text says so.
    """
    try:
        return failures_text(remote.call("failures", {}, PATIENCE_S))
    except ControlError as error:
        return f"Could not check whether kbroker has had an unexpected exception. {error}"


@contextmanager
def warning_of_failures(remote: Remote) -> Iterator[None]:
    """Warn with BrokerWarning after the block. An exception of the block gets a note instead."""
    __tracebackhide__ = True
    try:
        yield
    except Exception as error:
        if text := failures_of(remote):
            error.add_note(text)
        raise
    if text := failures_of(remote):
        warnings.warn(text, BrokerWarning, stacklevel=1)
