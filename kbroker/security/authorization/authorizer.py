"""Decides from the ACLs in the metadata whether a client may do an operation on a resource.

Super users may do everything. For others a matching DENY wins over a matching ALLOW, and without
either the result is a denial, unless the resource has no ACL at all and
`allow.everyone.if.no.acl.found` is set. Source: StandardAuthorizerData.
"""

import logging
from typing import TYPE_CHECKING, Final

from kbroker.common.security.acl import (
    ALL_USERS,
    CLUSTER_NAME,
    WILDCARD,
    Acl,
    AclOperation,
    AclResource,
    PatternType,
    Permission,
)
from kbroker.common.security.hosts import matches_host
from kbroker.common.security.principal import CONTROL

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping

    from kbroker.common.network.connection_info import ConnectionInfo
    from kbroker.common.security.principal import Principal
    from kbroker.config.parsers.authorizer import AuthorizerSettings
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.wire.records.access_control_entry_record import AccessControlEntryRecord

# Decisions and clients that a node remembers. The cache is emptied when it is full.
CACHED_MAX: Final = 50_000
CACHED_NAME_LENGTH_MAX: Final = 255

# Allowing any of the values also allows the key. Denying one of them does not deny the key.
_IMPLIED_BY: Final[Mapping[int, tuple[int, ...]]] = {
    AclOperation.DESCRIBE: (
        AclOperation.READ,
        AclOperation.WRITE,
        AclOperation.DELETE,
        AclOperation.ALTER,
    ),
    AclOperation.DESCRIBE_CONFIGS: (AclOperation.ALTER_CONFIGS,),
}

_LOADING: Final = object()  # the revision of the ACLs until they are loaded

log = logging.getLogger("kbroker.authorizer")


class Authorizer:
    """The ACLs and the authorizer's settings of one node."""

    def __init__(
        self, image: MetadataImage, settings: AuthorizerSettings, has_loaded: Callable[[], bool]
    ) -> None:
        """Create an authorizer. Until `has_loaded` returns True, only super users are allowed."""
        self.image = image
        self.settings = settings
        self._has_loaded = has_loaded
        self._revision: object = None
        self._clients: dict[tuple[str, str, str], Access] = {}
        self._cached = 0
        self._warned: set[Acl] = set()  # since the cache was started

    def access(self, connection: ConnectionInfo) -> Access:
        """Return the rights of a connection's client. Any change of the ACLs gives a new object."""
        principal = connection.principal
        revision = self.image.kept.acls.revision
        if revision is not self._revision:
            self._start_cache(revision if self._has_loaded() else _LOADING)
        key = (principal.name, principal.type, connection.peer_host)
        access = self._clients.get(key)
        if access is None:
            has_loaded = self._revision is not _LOADING
            self.reserve_cache_entry()
            access = self._clients[key] = Access(self, principal, key[2], has_loaded=has_loaded)
        return access

    def _start_cache(self, revision: object) -> None:
        if revision is self._revision:
            return
        self._revision = revision
        for access in self._clients.values():
            access.forget()  # a fetch session may keep the object for long
        self._clients.clear()
        self._warned.clear()
        self._cached = 0

    def applies_range(self, record: AccessControlEntryRecord) -> bool:
        """Return whether an ACL for a CIDR range applies. Warn if the release has no ranges."""
        if self.settings.has_ranges:
            return True
        acl = Acl.of(record)
        applies = acl.permission_type == Permission.DENY and self.settings.denies_to_ranges
        if acl not in self._warned:
            self._warned.add(acl)
            log.warning(
                "the %s on %r for %r from %s %s: Apache Kafka before 4.4 ignores an ACL whose host "
                "is a CIDR range",
                *(Permission(acl.permission_type).name, acl.resource_name, acl.principal, acl.host),
                "applies only in kbroker" if applies else "has no effect",
            )
        return applies

    def reserve_cache_entry(self) -> bool:
        """Return whether one more entry fits. If not, the next request starts a new cache."""
        self._cached += 1
        if self._cached > CACHED_MAX:
            self._revision = None
        return self._cached <= CACHED_MAX


class Access:
    """The rights of one principal at one address."""

    __slots__ = (
        "_authorizer",
        "_decisions",
        "_fixed",
        "_host",
        "_logged",
        "_principal",
        "readable",
    )

    def __init__(
        self, authorizer: Authorizer, principal: Principal, host: str, *, has_loaded: bool
    ) -> None:
        self._authorizer = authorizer
        self._principal = str(principal)
        self._host = host
        self._fixed: bool | None = None if has_loaded else False  # the result whatever the ACLs say
        if self._principal in authorizer.settings.super_users or principal == CONTROL:
            self._fixed = True
        # The name None stands for "some resource of the type".
        self._decisions: dict[tuple[int, int, str | None], bool] = {}
        self._logged: set[tuple[int, int, str]] = set()
        self.readable: set[str] = set()  # topics that `allows_fetch` has allowed to a consumer

    def forget(self) -> None:
        """Drop the cached decisions."""
        self._decisions.clear()
        self._logged.clear()
        self.readable.clear()

    def allows(
        self, operation: AclOperation, resource: AclResource, name: str = CLUSTER_NAME
    ) -> bool:
        """Return whether the client may do what it asked for. Log a denial the first time."""
        key = (operation, resource, name)
        if self._decisions.get(key) or self.has(operation, resource, name):
            return True
        if key in self._decisions and key not in self._logged:
            self._logged.add(key)
            log.info(
                "denied %s on %s %r to %r from %s%s",
                *(operation.name, resource.name, name, self._principal, self._host),
                "" if self._fixed is None else ": only super.users pass until the ACLs are loaded",
            )
        return False

    def has(self, operation: AclOperation, resource: AclResource, name: str = CLUSTER_NAME) -> bool:
        """Return the same as `allows` without logging, for filters and for optional rights."""
        if self._fixed:
            return True
        key = (operation, resource, name)
        decision = self._decisions.get(key)
        if decision is None:
            decision = self._fixed is None and self._decide(operation, resource, name)
            if len(name) <= CACHED_NAME_LENGTH_MAX and self._authorizer.reserve_cache_entry():
                self._decisions[key] = decision
        return decision

    def has_any(self, operation: AclOperation, resource: AclResource) -> bool:
        """Return whether the client may do the operation on some resource of the type."""
        if self._fixed is not None:
            return self._fixed
        key = (operation, resource, None)
        if key not in self._decisions:
            self._decisions[key] = self._decide_any(operation, resource)
        return self._decisions[key]

    def allows_fetch(self, topic: str, replica_id: int) -> bool:
        """Return whether the client may fetch a topic as that replica, or else as a consumer."""
        if replica_id >= 0:
            return self.allows(AclOperation.CLUSTER_ACTION, AclResource.CLUSTER)
        if not self.allows(AclOperation.READ, AclResource.TOPIC, topic):
            return False
        # Never the empty name: in a fetch it stands for a topic id that is not resolved yet.
        if (
            0 < len(topic) <= CACHED_NAME_LENGTH_MAX
            and topic not in self.readable
            and self._authorizer.reserve_cache_entry()
        ):
            self.readable.add(topic)
        return True

    def _decide(self, operation: AclOperation, resource: AclResource, name: str) -> bool:
        patterns = self._authorizer.image.kept.acls.covering(resource, name)
        if not patterns:
            return self._authorizer.settings.allows_without_acl
        acls = (
            acl
            for by_principal in patterns
            for principal in (self._principal, ALL_USERS)
            for acl in by_principal.get(principal, {}).values()
        )
        permissions = {acl.permission_type for acl in self._applicable(acls, operation)}
        return permissions == {Permission.ALLOW}

    def _decide_any(self, operation: AclOperation, resource: AclResource) -> bool:
        """Look for an ALLOW that no DENY cancels entirely (Authorizer.authorizeByResourceType)."""
        # Kafka tries this very name first, which is how allow.everyone.if.no.acl.found applies.
        if self._decide(operation, resource, "hardcode"):
            return True
        every = self._authorizer.image.kept.acls.values()
        own = self._applicable((acl for acl in every if acl.resource_type == resource), operation)
        denied = [Acl.of(acl) for acl in own if acl.permission_type == Permission.DENY]
        return any(
            not any(_cancels(deny, Acl.of(acl)) for deny in denied)
            for acl in own
            if acl.permission_type == Permission.ALLOW
        )

    def _applicable(
        self, acls: Iterable[AccessControlEntryRecord], operation: AclOperation
    ) -> list[AccessControlEntryRecord]:
        """Return the ACLs that allow or deny the operation to this client."""
        denying = (AclOperation.ALL, operation)
        allowing = (*denying, *_IMPLIED_BY.get(operation, ()))
        principals = (self._principal, ALL_USERS)
        return [
            acl
            for acl in acls
            if acl.principal in principals
            and acl.operation in (allowing if acl.permission_type == Permission.ALLOW else denying)
            and matches_host(acl.host, self._host)
            and ("/" not in acl.host or self._authorizer.applies_range(acl))
        ]


def _cancels(deny: Acl, allow: Acl) -> bool:
    """Return whether a DENY covers every name that an ALLOW covers."""
    if deny.pattern_type == PatternType.LITERAL and allow.pattern_type == PatternType.PREFIXED:
        return deny.resource_name == WILDCARD
    return deny.covers(allow.resource_name)
