"""A watch on a real broker in this process."""

from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, NamedTuple

from kbroker.drills.events.reading import Reading
from kbroker.drills.events.readings import Readings
from kbroker.drills.judge.compare.ledger import Ledger, Page
from kbroker.drills.run.results.results_command import Lines, Script
from kbroker.drills.run.results.topic_watch import Watch
from kbroker.drills.sandbox import open_sandbox
from tests.kbroker.drills.samples import options, page_with

if TYPE_CHECKING:
    from kbroker.harness.control.hub import Hub


class Seen(NamedTuple):
    hub: Hub
    reading: Reading
    ledger: Ledger
    watch: Watch
    page: Page
    lines: Lines


@asynccontextmanager
async def watching(command=None, ignored=()):
    async with open_sandbox(options()) as sandbox:
        reading, ledger = Reading({"in": 1}), Ledger(None)
        lines = Lines(ledger, {"": Script(command, sandbox.environment)} if command else {})
        watch = Watch(sandbox.hub, Readings({"": reading}), ledger, lines, ignored)
        page = ledger.open_page(page_with([]))
        yield Seen(sandbox.hub, reading, ledger, watch, page, lines)
