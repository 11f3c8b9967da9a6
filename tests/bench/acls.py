"""The CPU cost of a small request with 10,000 ACLs, and the stall of a large DeleteAcls."""

from contextlib import contextmanager
from statistics import median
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
from kbroker.config.definition.fixed import ALLOW_WITHOUT_ACL
from kbroker.config.parsers.authorizer import STANDARD_AUTHORIZER
from kbroker.wire import codec
from kbroker.wire.messages.create_acls import CreateAclsResponse
from kbroker.wire.messages.delete_acls import (
    DeleteAclsFilter,
    DeleteAclsRequest,
    DeleteAclsResponse,
)
from tests.bench.exchanges import cpu_ratios
from tests.bench.findings import Findings
from tests.bench.process_stats import cpu_clock
from tests.bench.stalls import longest_ping
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from collections.abc import Iterator

    from kbroker.compat.brokers import BrokerProcess
    from tests.bench.sizes import Sizes

ACLS = 10_000
WARM_UPS, MEASURED = 1, 3
# The client is no super user. The cluster has no ACL, so that it may create ACLs and topics.
AUTHORIZING = {"authorizer.class.name": STANDARD_AUTHORIZER, ALLOW_WITHOUT_ACL: "true"}


def request_cost(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Compare the broker with one that has an authorizer and ACLs."""
    with _with_authorizer(broker) as guarded:
        _create_acls(guarded, ACLS)
        return cpu_ratios(broker, guarded, sizes, "acls")


def deletion(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Ping a broker while another client deletes ACLs, each by an exact filter."""
    broker.settings |= AUTHORIZING
    broker.start()
    runs = [_delete_acls(broker, sizes.deleted_acls) for _ in range(WARM_UPS + MEASURED)]
    stall_ms, whole_ms = map(median, zip(*runs[WARM_UPS:], strict=True))
    return Findings({"deletion.acls": stall_ms, "deletion.acls.cpu": whole_ms})


@contextmanager
def _with_authorizer(broker: BrokerProcess) -> Iterator[BrokerProcess]:
    guarded = type(broker)(broker.folder / "acls", {**broker.settings, **AUTHORIZING})
    guarded.start()
    try:
        yield guarded
    finally:
        guarded.kill()


def _delete_acls(broker: BrokerProcess, count: int) -> tuple[float, float]:
    request = DeleteAclsRequest(
        filters=[DeleteAclsFilter(*each) for each in _create_acls(broker, count)]
    )
    stall_ms, whole_ms, frame = longest_ping(
        broker, lambda client: client.send(request, 3), cpu_clock(broker.pid)
    )
    results = codec.decode(DeleteAclsResponse, 3, frame, 5).filter_results
    if (deleted := sum(len(each.matching_acls) for each in results)) != count:
        raise ValueError(f"{deleted} of {count} ACLs were deleted")
    return stall_ms, whole_ms


def _create_acls(broker: BrokerProcess, count: int) -> list[Acl]:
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
        for n in range(count - 1)
    ]
    with connect_unguarded(broker.host, broker.port) as client:
        response = client.ask(creation_request([own, *others]), 3, CreateAclsResponse)
    if any(result.error_code for result in response.results):
        raise ValueError(f"the ACLs were refused: {response.results[0]}")
    return [own, *others]
