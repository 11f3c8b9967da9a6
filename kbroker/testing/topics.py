"""Creates the topics of a cluster once all its nodes are there, so that each gets its share."""

from __future__ import annotations

from typing import TYPE_CHECKING

import trio

from kbroker.local.cluster.topics import create_topics
from kbroker.local.inputs import UserError, parse_topic

if TYPE_CHECKING:
    from collections.abc import Sequence


def refusal(address: tuple[str, int], topics: Sequence[str]) -> str | None:
    """Why they cannot be created, None once they are. For a thread without an event loop."""
    try:
        trio.run(create_topics, [address], [parse_topic(text, "") for text in topics])
    except UserError as error:
        return str(error)
    return None
