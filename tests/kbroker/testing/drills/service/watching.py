"""A watch on a real broker in this process."""

from contextlib import asynccontextmanager
from typing import NamedTuple

from kbroker.harness.control.drills.catalogue import CALM
from kbroker.harness.control.hub import Hub
from kbroker.testing.drills.service.events.reading import Reading
from kbroker.testing.drills.service.judge.ledger import Ledger, Page
from kbroker.testing.drills.service.run.watch import Watch
from kbroker.testing.drills.stage import open_stage

from .samples import options, page_with


class Seen(NamedTuple):
    hub: Hub
    reading: Reading
    ledger: Ledger
    watch: Watch
    page: Page


@asynccontextmanager
async def watching(command=None, ignored=()):
    async with open_stage(options(), CALM) as stage:
        reading, ledger = Reading({"in": 1}), Ledger(None)
        watch = Watch(stage.hub, reading, ledger, command, stage.environment, ignored)
        page = ledger.open_page(page_with([]))
        yield Seen(stage.hub, reading, ledger, watch, page)
