"""The CPU cost of a small request with 10,000 ACLs, relative to a broker without an authorizer."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kbroker.client.admin.acls import creation_request
from kbroker.common.security.acl import (
    WILDCARD,
    Acl,
    AclOperation,
    AclResource,
    PatternType,
    Permission,
)
from kbroker.compat.raw import RawClient
from kbroker.config.definition.fixed import ALLOW_WITHOUT_ACL
from kbroker.config.parsers.authorizer import STANDARD_AUTHORIZER
from kbroker.wire.messages.create_acls import CreateAclsResponse
from tests.bench.exchanges import cpu_ratios

if TYPE_CHECKING:
    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.findings import Findings
    from tests.bench.sizes import Sizes

ACLS = 10_000
# The client is no super user. The cluster has no ACL, so that it may create ACLs and topics.
AUTHORIZING = {"authorizer.class.name": STANDARD_AUTHORIZER, ALLOW_WITHOUT_ACL: "true"}


def request_cost(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    guarded = type(broker)(broker.folder / "acls", {**broker.settings, **AUTHORIZING})
    guarded.start()
    try:
        _create_acls(guarded)
        return cpu_ratios(broker, guarded, sizes, "acls")
    finally:
        guarded.kill()


def _create_acls(broker: BrokerProcess) -> None:
    own = Acl(
        AclResource.TOPIC,
        "bench-",
        PatternType.PREFIXED,
        "User:ANONYMOUS",
        WILDCARD,
        AclOperation.ALL,
        Permission.ALLOW,
    )
    others = [
        own._replace(
            resource_name=f"bench-{n}",
            principal=f"User:{n % 100}",
            pattern_type=PatternType.LITERAL if n % 2 else PatternType.PREFIXED,
        )
        for n in range(ACLS - 1)
    ]
    with RawClient(broker.host, broker.port) as client:
        response = client.ask(creation_request([own, *others]), 3, CreateAclsResponse)
    if any(result.error_code for result in response.results):
        raise ValueError(f"the ACLs were refused: {response.results[0]}")
