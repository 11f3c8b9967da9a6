"""Imports handlers and operations before a test uses them.

The first broker of a run waits only for what most tests need, and imports anything else on first
use. The template imports the rest when it is idle, and so does a spare that was forked before that.
"""

from __future__ import annotations

import select
from typing import TYPE_CHECKING

from kbroker.broker.apis import APIS
from kbroker.harness.control.operations import OPERATIONS
from kbroker.local.late_imports import import_ahead, import_late_modules

if TYPE_CHECKING:
    from collections.abc import Container, Iterator
    from socket import socket

    from kbroker.wire.api_keys import ApiKey


def import_common(keys: Container[ApiKey]) -> None:
    """Import the coordinators, the cleaner, and the handlers of these APIs."""
    import_late_modules()
    for api in APIS:
        if api.key in keys:
            _ = api.handle, api.request


def import_rest() -> Iterator[None]:
    """Import all operations and handlers, in small steps."""
    for name in OPERATIONS:
        _ = OPERATIONS[name]
        yield
    for api in APIS:
        _ = api.handle, api.request
        yield


def import_until_asked(channel: socket) -> None:
    """Import the rest, but stop as soon as `channel` has a message or has ended."""
    asked = select.poll()
    asked.register(channel, select.POLLIN)
    for _ in import_rest():
        if asked.poll(0):
            return


def import_all() -> None:
    import_ahead()
    _ = list(OPERATIONS.values())
