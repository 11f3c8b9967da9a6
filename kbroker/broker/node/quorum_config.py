"""The quorum as the configuration describes it: its voters, its timeouts, and this node's part."""

import re
from typing import TYPE_CHECKING

from kbroker.broker.metadata_log.format import InitialVoters
from kbroker.common.network.local_hosts import reaches_listener
from kbroker.config.checks.roles import BROKER, CONTROLLER
from kbroker.config.errors import ConfigError
from kbroker.config.parsers.listeners import (
    advertised_listeners,
    controller_addresses,
    controller_listeners,
    protocol_code,
    reachable,
)
from kbroker.controller.image.parts import EndpointImage
from kbroker.controller.raft.roles import PRE_VOTE_SINCE
from kbroker.controller.raft.timeouts import RaftConfig
from kbroker.controller.raft.voters import Endpoint, ReplicaKey, Voter, VoterSet
from kbroker.wire.api_keys import ApiKey
from kbroker.wire.uuids import parse_uuid

from .errors import StartupError

if TYPE_CHECKING:
    from collections.abc import Mapping

    from kbroker.config import BrokerConfig


def static_voters(config: BrokerConfig) -> VoterSet:
    """Return the voters that the configuration names.

    Without any, a node finds the quorum through controller.quorum.bootstrap.servers. A controller
    is a quorum of one if that key names no other node.
    """
    entries = config.controller_quorum_voters
    if not entries and CONTROLLER in config.process_roles and not _names_others(config):
        return VoterSet.of(ReplicaKey(config.node_id))
    listener = config.controller_listener_names[0]
    voters = {}
    for entry in entries:
        node_id, _, address = entry.partition("@")
        key = ReplicaKey(int(node_id))
        voters[key.id] = Voter(key, ((listener, _endpoint(address)),))
    return VoterSet(voters)


def check_implicit_format(config: BrokerConfig) -> None:
    """Raise StartupError if only the operator can say whether this node founds a quorum."""
    if CONTROLLER in config.process_roles and not static_voters(config):
        raise StartupError(
            "controller.quorum.bootstrap.servers names other controllers, and "
            "controller.quorum.voters is not set. Set it, or run `kbroker format` with "
            "--standalone or --initial-controllers to found a quorum, or with "
            "--no-initial-controllers to join one."
        )


def _names_others(config: BrokerConfig) -> bool:
    servers = map(_endpoint, config.controller_quorum_bootstrap_servers)
    return not all(_is_own(config, each) for each in servers)


def _is_own(config: BrokerConfig, server: Endpoint) -> bool:
    """Return whether the address is that of a controller listener of this node."""
    listeners = controller_listeners(config)
    if not listeners:
        # `--listen` has replaced the listeners of a file that was written for a single node.
        is_single = len(config.controller_quorum_bootstrap_servers) == 1
        return is_single and reaches_listener(server.host, "", ())
    host = server.host.lower()
    if (host, server.port) in ((e.host.lower(), e.port) for e in controller_addresses(config)):
        return True
    advertised = advertised_listeners(config) if BROKER in config.process_roles else {}
    names = [each.host.lower() for each in advertised.values()]
    return any(
        each.port in (0, server.port) and reaches_listener(host, each.host.lower(), names)
        for each in listeners
    )


def standalone(config: BrokerConfig, directory_id: bytes) -> InitialVoters:
    """Return this controller as the only initial voter.

    Raises StartupError if it has no listener.
    """
    endpoints = tuple(
        (each.name, Endpoint(each.host or "localhost", each.port))
        for each in controller_addresses(config)
    )
    if not endpoints:
        raise StartupError(
            "A quorum whose voters can change needs a listener for controllers: add one of "
            "controller.listener.names to listeners."
        )
    voter = Voter(ReplicaKey(config.node_id, directory_id), endpoints)
    return InitialVoters(VoterSet({config.node_id: voter}), directory_id)


def initial_controllers(config: BrokerConfig, text: str) -> InitialVoters:
    """Parse ID@HOST:PORT:DIRECTORY entries. Raises StartupError if they are invalid."""
    listener, voters = config.controller_listener_names[0], {}
    for entry in text.split(","):
        match = re.fullmatch(r"\s*(\d{1,9})@(.+):(\d{1,5}):([\w-]{22})\s*", entry, re.ASCII)
        if match is None:
            raise StartupError(f"{entry!r} is not a controller in the form ID@HOST:PORT:DIRECTORY.")
        key = ReplicaKey(int(match[1]), parse_uuid(match[4]))
        endpoint = _endpoint(f"{match[2]}:{match[3]}")
        if key.id in voters:
            raise StartupError(f"Controller {key.id} is listed twice.")
        voters[key.id] = Voter(key, ((listener, endpoint),))
    own = voters.get(config.node_id)
    if own is None or own.key.directory_id is None:
        raise StartupError(f"The initial controllers do not include node {config.node_id}.")
    return InitialVoters(VoterSet(voters), own.key.directory_id)


def raft_config(config: BrokerConfig) -> RaftConfig:
    """Build the Raft configuration from `controller.quorum.*`."""
    _, vote_version = config.release.api_versions(ApiKey.VOTE, "CONTROLLER") or (0, 0)
    return RaftConfig(
        election_timeout_ms=config.controller_quorum_election_timeout_ms,
        election_backoff_max_ms=config.controller_quorum_election_backoff_max_ms,
        fetch_timeout_ms=config.controller_quorum_fetch_timeout_ms,
        fetch_max_bytes=config.controller_quorum_fetch_max_bytes,
        fetch_snapshot_max_bytes=config.controller_quorum_fetch_snapshot_max_bytes,
        request_timeout_ms=config.controller_quorum_request_timeout_ms,
        retry_backoff_ms=config.controller_quorum_retry_backoff_ms,
        bootstrap_servers=tuple(map(_endpoint, config.controller_quorum_bootstrap_servers)),
        listener=config.controller_listener_names[0],
        can_become_voter=CONTROLLER in config.process_roles,
        has_pre_vote=vote_version >= PRE_VOTE_SINCE,
        upgrades_kraft_version=config.release.behaviour.upgrades_kraft_version,
    )


def controller_endpoints(
    config: BrokerConfig, bound: Mapping[str, tuple[str, int]]
) -> dict[str, EndpointImage]:
    """Return this controller's advertised endpoints, given each listener's `bound` address.

    Raises StartupError if advertised.listeners is invalid.
    """
    try:
        addresses = controller_addresses(config)
    except ConfigError as error:
        raise StartupError(str(error)) from error
    return {
        each.name: EndpointImage(
            reachable(each.host), each.port or bound[each.name][1], protocol_code(config, each.name)
        )
        for each in addresses
    }


def _endpoint(server: str) -> Endpoint:
    """Parse a validated `host:port`. The host may have a protocol prefix and brackets."""
    host, _, port = server.rpartition("://")[2].rpartition(":")
    return Endpoint(host.removeprefix("[").removesuffix("]"), int(port))
