"""Keeps a group coordinator that may have been replaced from answering with outdated offsets.

A response that needs a write is safe, since the write would not be committed. This is for those
that may need none: a read of offsets, or a deletion that finds nothing to delete.
"""

from typing import TYPE_CHECKING

from .services import CloseConnection

if TYPE_CHECKING:
    from .services import RequestContext


async def require_leadership(group_ids: list[str], ctx: RequestContext) -> None:
    """Raise CloseConnection unless this broker has a session, or proves that it still leads.

    No error code makes every client ask again: aiokafka takes a group's error for "no offset", and
    librdkafka stops at NOT_COORDINATOR. After a lost connection, they look for the coordinator.
    """
    groups = ctx.services.groups
    if not (groups.has_session() or await groups.prove_leadership(group_ids, ctx.turns)):
        raise CloseConnection("this broker may have been replaced as the group's coordinator")
