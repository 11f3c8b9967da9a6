"""The Raft settings and controller endpoints that come from the broker config."""

import socket

import pytest

from kbroker.broker.node.quorum_config import controller_endpoints, raft_config
from kbroker.config.broker import BrokerConfig
from kbroker.controller.image.parts import EndpointImage
from kbroker.controller.raft.timeouts import RaftConfig
from kbroker.controller.raft.voters import Endpoint


def test_the_controller_quorum_keys_set_the_raft_config() -> None:
    texts = {
        "controller.quorum.election.timeout.ms": "1",
        "controller.quorum.election.backoff.max.ms": "2",
        "controller.quorum.fetch.timeout.ms": "3",
        "controller.quorum.fetch.max.bytes": "4",
        "controller.quorum.fetch.snapshot.max.bytes": "5",
        "controller.quorum.request.timeout.ms": "6",
        "controller.quorum.retry.backoff.ms": "7",
        "controller.quorum.bootstrap.servers": "a:1,x://[::1]:2",
        "controller.listener.names": "FIRST,SECOND",
    }
    assert raft_config(BrokerConfig(texts)) == RaftConfig(
        election_timeout_ms=1,
        election_backoff_max_ms=2,
        fetch_timeout_ms=3,
        fetch_max_bytes=4,
        fetch_snapshot_max_bytes=5,
        request_timeout_ms=6,
        retry_backoff_ms=7,
        bootstrap_servers=(Endpoint("a", 1), Endpoint("::1", 2)),
        listener="FIRST",
    )


def test_the_default_broker_config_gives_the_default_raft_config() -> None:
    assert raft_config(BrokerConfig({})) == RaftConfig()


@pytest.mark.parametrize(
    ("listener", "advertised", "found"),
    [
        ("CONTROLLER://a:9093", None, EndpointImage("a", 9093, 0)),
        ("CONTROLLER://a:0", None, EndpointImage("a", 1234, 0)),
        ("CONTROLLER://:9093", None, EndpointImage("this.machine", 9093, 0)),
        ("CONTROLLER://0.0.0.0:9093", None, EndpointImage("this.machine", 9093, 0)),
        ("CONTROLLER://:9093", "CONTROLLER://b:19093", EndpointImage("b", 19093, 0)),
        ("CONTROLLER://:9093", "PLAINTEXT://b:9092", EndpointImage("this.machine", 9093, 0)),
    ],
)
def test_a_controller_advertises_a_routable_host_and_its_bound_port(
    monkeypatch: pytest.MonkeyPatch, listener: str, advertised: str | None, found: EndpointImage
) -> None:
    """Another machine would take 0.0.0.0 for itself."""
    monkeypatch.setattr(socket, "getfqdn", lambda: "this.machine")
    settings = {"listeners": f"PLAINTEXT://:9092,{listener}"}
    if advertised is not None:
        settings["advertised.listeners"] = advertised
    bound = {"CONTROLLER": ("0.0.0.0", 1234)}
    assert controller_endpoints(BrokerConfig(settings), bound) == {"CONTROLLER": found}
