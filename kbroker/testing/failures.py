"""Warns a test of the exceptions that its broker or cluster has contained."""

from __future__ import annotations

import logging
import warnings
from contextlib import contextmanager
from typing import TYPE_CHECKING

from kbroker.common.failures import failures_text
from kbroker.harness.control.errors import ControlError

from .report import PATIENCE_S

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .remote import Remote

log = logging.getLogger("kbroker.control")


class BrokerWarning(UserWarning):
    """A broker has served on after an unexpected exception, which is a bug in kbroker."""


def failures_of(remote: Remote) -> str:
    """Describe the contained exceptions of all nodes, also of those that have ended."""
    try:
        return failures_text(remote.call("failures", {}, PATIENCE_S))
    except ControlError as error:  # the stop of a broker that has crashed or hangs raises
        log.info("the broker's failures are not known: %s", error)
        return ""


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
