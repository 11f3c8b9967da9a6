"""Tells the model of each request on which a controller or a group coordinator decides.

A request without a response may be decided much later, or never. So the model need not guess for
how long it may still undo a later change.
"""

from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest

from kbroker.broker.coordinators.group.shard import GroupShard
from kbroker.controller.active import ActiveController

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from .model import Model


class OffsetChange(NamedTuple):
    """A request to set a group's offset, or with None to delete it."""

    group: str
    offset: int | None


# The methods that decide, each with a function of its arguments that lists the requests.
DECISIONS: dict[tuple[type, str], Callable[..., list[object]]] = {
    (ActiveController, "_decide_and_write"): lambda decision, request, caller: [request],
    (GroupShard, "decide_commit"): lambda request, *_: [
        OffsetChange(request.group_id, each.committed_offset)
        for topic in request.topics
        for each in topic.partitions
    ],
    (GroupShard, "decide_delete_offsets"): lambda request, now: [
        OffsetChange(request.group_id, None)
    ],
    (GroupShard, "decide_delete_groups"): lambda ids, now: [OffsetChange(x, None) for x in ids],
}


@contextmanager
def observed_decisions(model: Model) -> Iterator[None]:
    """Call the functions of `model.on_decision` before each decision, which stays the same."""

    def observed(method: Callable[..., object], requests_of: Callable[..., list[object]]) -> Any:
        def decide(owner: object, *arguments: object) -> object:
            for request in requests_of(*arguments):
                for note in model.on_decision:
                    note(request)
            return method(owner, *arguments)

        return decide

    with pytest.MonkeyPatch.context() as patch:
        for (owner, name), requests_of in DECISIONS.items():
            patch.setattr(owner, name, observed(getattr(owner, name), requests_of))
        yield
