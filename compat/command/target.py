"""What the broker under test says about itself before the run, and how to connect to it."""

from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from kbroker.common.inputs import address_text
from kbroker.compat import login
from kbroker.compat.brokers import Address
from kbroker.compat.differential.scenario_runner import Side
from kbroker.compat.guard import BROKER, Guard
from kbroker.compat.leftovers import FAILURES, NO_RIGHTS, Asker, made_by
from kbroker.compat.raw import Connector
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.messages.api_versions import ApiVersionsRequest
from kbroker.wire.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResource
from kbroker.wire.messages.list_groups import ListGroupsRequest
from kbroker.wire.messages.metadata import MetadataRequest

if TYPE_CHECKING:
    from kbroker.compat.differential.scenario_runner import Served

DYNAMIC_SOURCE, CLUSTER_SOURCE = 2, 3  # of a config that was set for one running broker, or for all
STATIC_SOURCE = 4  # of a config in the broker's file
DEFAULT_SOURCE = 5  # of a config that nobody has set
FIRST_WITH_FEATURES = 3  # version of ApiVersions
FIRST_VERIFIED = 4  # version of TxnOffsetCommit: a broker that has it implements KIP-890


class Advertised(Address):
    """A broker under the address that it advertises, which clients reach through `given`."""

    def __init__(self, port: int, host: str, given: str) -> None:
        super().__init__(port, host)
        self._given = given

    @property
    def bootstrap(self) -> str:
        return self._given


@dataclass
class Target:
    """The broker that raw requests go to, and the cluster around it."""

    broker: Advertised
    routes: dict[tuple[str, int], tuple[str, int]]
    node_id: int
    nodes: dict[int, tuple[str, int]]
    served: Served
    features: dict[str, int] = field(default_factory=dict)  # the level of each one that it supports
    # The value and source of each config, if the broker tells them.
    settings: dict[str, tuple[str | None, int]] = field(default_factory=dict)
    overridden: frozenset[str] = frozenset()  # the static configs that have a dynamic value too
    refuses_us: bool = False  # whether an authorizer withholds the configs
    foreign_names: frozenset[str] = frozenset()  # of topics and groups
    foreign_topic_ids: frozenset[bytes] = frozenset()

    def side(self, connector: Connector) -> Side:
        others = {port: node for node, (_, port) in self.nodes.items() if node != self.node_id}
        return Side(
            self.broker.host, self.broker.port, self.node_id, self.served, others, connector
        )

    def connector(self, seed: str, timeout_s: float, *, is_disposable: bool) -> Connector:
        """Return a connector whose connections log in, and pass the guard."""
        mark = made_by(session_of(seed))
        guard = Guard(mark, self.foreign_topic_ids, is_disposable, self.foreign_names)
        guard.verifies_transactions = self._verifies_transactions()
        guard.has_login = login.chosen() is not None
        home = self.node_id if len(self.nodes) > 1 else None
        return Connector(guard, login.chosen(), timeout_s, self.routes, home)

    def _verifies_transactions(self) -> bool:
        value, _ = self.settings.get("transaction.partition.verification.enable", (None, 0))
        versions = self.served.get(ApiKey.TXN_OFFSET_COMMIT, range(0))
        return versions.stop > FIRST_VERIFIED and str(value).lower() != "false"


def session_of(seed: str) -> str:
    """Return the session name that gives tests' names the mark that scenarios' names have."""
    return f"{seed}r"


def survey(host: str, port: int, timeout_s: float) -> Target:
    """Ask a broker about itself, and change nothing. Raises one of `leftovers.FAILURES`."""
    # Every name has the empty mark, so nothing is hidden yet.
    connector = Connector(Guard(""), login.chosen(), timeout_s)
    with Asker(host, port, connector) as asker:
        everything = MetadataRequest(topics=None, allow_auto_topic_creation=True)
        cluster = asker.listing(everything)
        nodes = {one.node_id: (one.host, one.port) for one in cluster.brokers}
        if not nodes:
            raise ValueError("its Metadata lists no broker")
        reached = _node_at(host, port, nodes)
        # Behind a load balancer, only an advertised address leads to one broker.
        node_id = min(nodes) if reached is None else reached
        routes = {} if reached is None else {nodes[node_id]: (host, port)}
        broker = Advertised(nodes[node_id][1], nodes[node_id][0], address_text(host, port))
        target = Target(broker, routes, node_id, nodes, asker.served)
        topics = [one for one in cluster.topics if not one.is_internal]
        target.foreign_topic_ids = frozenset(t.topic_id for t in cluster.topics if any(t.topic_id))
        target.foreign_names = frozenset(one.name for one in topics if one.name)
    for ask in (_ask_for_features, _ask_for_groups, _ask_for_settings):
        # The run can do without any of these, and the checks of that API report the failure.
        with suppress(*FAILURES), Asker(host, port, connector) as asker:
            ask(asker, target)
    return target


def _node_at(host: str, port: int, nodes: dict[int, tuple[str, int]]) -> int | None:
    """Return the node that advertises this address, or else the only one that it can lead to."""
    same_address = [node for node in nodes if nodes[node] == (host, port)]
    candidates = [node for node in nodes if nodes[node][1] == port] or list(nodes)
    if same_address:
        return same_address[0]
    return candidates[0] if len(candidates) == 1 else None


def _ask_for_features(asker: Asker, target: Target) -> None:
    if asker.version(ApiVersionsRequest) >= FIRST_WITH_FEATURES:
        request = ApiVersionsRequest(client_software_name="compat", client_software_version="1")
        found = asker.newest(request, FIRST_WITH_FEATURES + 1)  # which also lists those at level 0
        target.features = {one.name: 0 for one in found.supported_features}
        target.features |= {one.name: one.max_version_level for one in found.finalized_features}


def _ask_for_groups(asker: Asker, target: Target) -> None:
    target.foreign_names |= {one.group_id for one in asker.listing(ListGroupsRequest()).groups}


def _ask_for_settings(asker: Asker, target: Target) -> None:
    if asker.version(DescribeConfigsRequest) >= 1:
        resource = DescribeConfigsResource(
            resource_type=BROKER, resource_name=str(target.node_id), configuration_keys=None
        )
        results = asker.listing(DescribeConfigsRequest(resources=[resource])).results
        target.refuses_us = any(one.error_code in NO_RIGHTS for one in results)
        configs = [config for one in results for config in one.configs]
        target.settings = {one.name: (one.value, one.config_source) for one in configs}
        # Only then, since a young broker might not survive a request for synonyms.
        if any(one.config_source in (DYNAMIC_SOURCE, CLUSTER_SOURCE) for one in configs):
            request = DescribeConfigsRequest(resources=[resource], include_synonyms=True)
            target.overridden = frozenset(
                one.name
                for result in asker.listing(request).results
                for one in result.configs
                if STATIC_SOURCE in {each.source for each in one.synonyms} - {one.config_source}
            )
