"""A watch on a real broker in this process."""

from contextlib import asynccontextmanager
from typing import NamedTuple

from kbroker.drills.events.reading import Reading
from kbroker.drills.judge.ledger import Ledger, Page
from kbroker.drills.run.watch import Watch
from kbroker.drills.sandbox import open_sandbox
from kbroker.harness.control.hub import Hub
from tests.kbroker.drills.samples import options, page_with


class Seen(NamedTuple):
    hub: Hub
    reading: Reading
    ledger: Ledger
    watch: Watch
    page: Page


@asynccontextmanager
async def watching(command=None, ignored=()):
    async with open_sandbox(options()) as sandbox:
        reading, ledger = Reading({"in": 1}), Ledger(None)
        watch = Watch(sandbox.hub, reading, ledger, command, sandbox.environment, ignored)
        page = ledger.open_page(page_with([]))
        yield Seen(sandbox.hub, reading, ledger, watch, page)
