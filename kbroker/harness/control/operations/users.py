"""Lists, sets and removes SCRAM users."""

from functools import partial
from typing import Annotated

from kbroker.client.admin.users import delete_credential, list_credentials, set_credential
from kbroker.common.security.credentials import ITERATIONS_MIN, SCRAM_BY_NAME
from kbroker.harness.control.errors import InvalidArgument, unknown
from kbroker.harness.control.hub import Hub
from kbroker.harness.control.messages import Fields
from kbroker.harness.control.signatures import About

User = Annotated[str, About("the name of the user")]


async def change(hub: Hub, user: User, password: Annotated[str, About("the password")]) -> None:
    """Create a user or change its password, for both SCRAM mechanisms."""
    # Here, because a broker without security starts without these modules.
    from kbroker.security.authentication.scram_users import upsertion

    if not (user and user.isascii() and password):
        raise InvalidArgument("A user needs a name in ASCII, and a password.")
    async with hub.changing_metadata() as cluster:
        for mechanism in SCRAM_BY_NAME.values():
            credential = upsertion(mechanism, user, password, ITERATIONS_MIN)
            await cluster.retry(partial(set_credential, cluster, credential))


async def remove(hub: Hub, user: User) -> None:
    """Remove a user's SCRAM credentials. Connections that have logged in stay open."""
    async with hub.changing_metadata() as cluster:
        found = await list_credentials(cluster)
        mechanisms = [each.mechanism for each in found if each.user == user]
        if not mechanisms:
            raise unknown("user", user, dict.fromkeys(each.user for each in found))
        for code in mechanisms:
            await cluster.retry(partial(delete_credential, cluster, user, code))


async def list_all(hub: Hub) -> Fields:
    """List the names of the SCRAM users as `users`."""
    async with hub.client() as cluster:
        return {"users": sorted({each.user for each in await list_credentials(cluster)})}
