"""`kafka.configs`, `kafka.acls`, `kafka.users`, `kafka.quotas` and `kafka.features`.

Each change is in force on all running nodes when its method returns.
"""

import builtins
from collections.abc import Mapping

from kbroker.common.inputs import UserError
from kbroker.harness.control.errors import InvalidArgument

from .arguments import Settings, given, setting_texts, suggesting
from .remote import Remote
from .results import Acl, Quota


class _Family:
    def __init__(self, remote: Remote) -> None:
        self._remote = remote


class Configs(_Family):
    """The configs of a `topic`, or of a `group`, which need not exist yet."""

    @suggesting
    def get(self, *, topic: str | None = None, group: str | None = None) -> dict[str, str | None]:
        """Return all configs, including the defaults."""
        return dict(self._remote.call("configs.get", given(locals()))["configs"])

    @suggesting
    def set(self, configs: Settings, *, topic: str | None = None, group: str | None = None) -> None:
        """Set configs to strings, numbers or booleans. If one is invalid, none changes."""
        fields = given(locals())
        if isinstance(configs, Mapping):
            try:
                fields["configs"] = setting_texts(configs)
            except UserError as error:
                raise InvalidArgument(str(error)) from None
        self._remote.call("configs.set", fields)

    @suggesting
    def remove(
        self, keys: list[str], *, topic: str | None = None, group: str | None = None
    ) -> None:
        """Set configs back to their defaults."""
        self._remote.call("configs.remove", given(locals()))


class Acls(_Family):
    """ACLs, which need an authorizer. A principal is a user's name, or TYPE:NAME."""

    def list(self) -> builtins.list[Acl]:
        return [Acl(**each) for each in self._remote.call("acls.list", {})["acls"]]

    @suggesting
    def add(
        self,
        principal: str,
        operations: builtins.list[str],
        *,
        topic: str | None = None,
        group: str | None = None,
        transactional_id: str | None = None,
        cluster: bool = False,
        prefixed: bool = False,
        deny: bool = False,
    ) -> None:
        """Allow or deny operations, such as "read" and "write", on each of the resources."""
        self._remote.call("acls.add", given(locals()))

    @suggesting
    def remove(
        self,
        principal: str,
        *,
        topic: str | None = None,
        group: str | None = None,
        transactional_id: str | None = None,
        cluster: bool = False,
    ) -> builtins.list[Acl]:
        """Remove and return a principal's ACLs that have these resource names, or all of them."""
        removed = self._remote.call("acls.remove", given(locals()))["acls"]
        return [Acl(**each) for each in removed]


class Users(_Family):
    """The users that log in with SCRAM."""

    def list(self) -> builtins.list[str]:
        return list(self._remote.call("users.list", {})["users"])

    @suggesting
    def set(self, user: str, password: str) -> None:
        """Create a user or change its password, for both SCRAM mechanisms."""
        self._remote.call("users.set", given(locals()))

    @suggesting
    def remove(self, user: str) -> None:
        """Remove a user. Connections that have logged in stay open."""
        self._remote.call("users.remove", given(locals()))


class Quotas(_Family):
    """The quotas of a `user`, a `client_id` or both. The name "<default>" stands for each one."""

    def list(self) -> builtins.list[Quota]:
        return [Quota(**each) for each in self._remote.call("quotas.list", {})["quotas"]]

    @suggesting
    def set(
        self, quotas: dict[str, float], *, user: str | None = None, client_id: str | None = None
    ) -> None:
        """Set limits by their keys, such as producer_byte_rate."""
        self._remote.call("quotas.set", given(locals()))

    @suggesting
    def remove(self, *, user: str | None = None, client_id: str | None = None) -> None:
        """Remove all quotas of the user, the client id or the pair."""
        self._remote.call("quotas.remove", given(locals()))

    @suggesting
    def exhaust(self, client_id: str, seconds: float) -> None:
        """Give a client id a controller_mutation_rate of 1, and use up that quota for a time."""
        self._remote.call("quotas.exhaust", given(locals()))


class Features(_Family):
    """The cluster's feature levels, such as that of transaction.version."""

    def get(self) -> dict[str, int]:
        """Return the level of each feature, which is 0 if it is off."""
        return dict(self._remote.call("features.get", {})["levels"])

    @suggesting
    def set(self, levels: dict[str, int]) -> None:
        """Raise or lower levels. Clients learn of them with their next connection."""
        self._remote.call("features.set", given(locals()))

    def upgrade(self) -> int:
        """Raise all to the levels of the nodes' oldest release, and count those that change."""
        return int(self._remote.call("features.upgrade", {})["count"])
