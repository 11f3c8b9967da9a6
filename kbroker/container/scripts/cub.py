"""`cub`, Confluent's checks that a cluster has enough brokers, or that a service responds."""

import sys
from typing import TYPE_CHECKING

from kbroker.cli.shared.options.arguments import Parser, at_least
from kbroker.cli.shared.remote import run_client
from kbroker.client.command_config import read_client_properties
from kbroker.common.inputs import UserError

from . import dub
from .session import cluster_of, own_broker, target_of, wait_for_brokers

if TYPE_CHECKING:
    from collections.abc import Sequence

# The path that each service serves once it is ready.
_PATHS = {"sr-ready": "/config", "kr-ready": "/topics", "connect-ready": "/"}
ACTIONS = ("kafka-ready", "zk-ready", *_PATHS)


def run(words: Sequence[str]) -> int:
    if not words or words[0] not in ACTIONS:
        listed = ", ".join(ACTIONS)
        raise UserError(f"cub {' '.join(words[:1])} is not supported. There are: {listed}.")
    if words[0] == "zk-ready":
        print("kbroker does not use ZooKeeper, so there is nothing to wait for.", file=sys.stderr)
        return 0
    return _wait_for_kafka(words[1:]) if words[0] == "kafka-ready" else _wait_for_service(*words)


def _wait_for_service(action: str, *words: str) -> int:
    parser = Parser(prog=f"cub {action}")
    for name in ("host", "port", "timeout"):
        parser.add_argument(name)
    given = parser.parse_args(words)
    url = f"http://{given.host}:{given.port}{_PATHS[action]}"
    return dub.run(["http-ready", url, given.timeout])


def _wait_for_kafka(words: Sequence[str]) -> int:
    parser = Parser(prog="cub kafka-ready")
    parser.add_argument("expected_brokers", type=at_least(0))
    parser.add_argument("timeout", type=at_least(1), help="in seconds")
    parser.add_argument("-b", "--bootstrap_broker_list", "--bootstrap-servers", dest="bootstrap")
    parser.add_argument("-z", "--zookeeper_connect", help="ask the broker in this container")
    parser.add_argument("-c", "--config", help="a client's properties file")
    parser.add_argument("-s", "--security-protocol", help="if the file has no security.protocol")
    arguments = parser.parse_args(words)
    if (arguments.bootstrap is None) == (arguments.zookeeper_connect is None):
        parser.error("exactly one of -b and -z is required")
    properties = {} if arguments.config is None else read_client_properties(arguments.config)
    if arguments.security_protocol is not None:
        properties.setdefault("security.protocol", arguments.security_protocol)
    bootstrap = own_broker() if arguments.bootstrap is None else arguments.bootstrap
    target = target_of(bootstrap, properties)

    async def wait() -> None:
        async with cluster_of(target) as cluster:
            await wait_for_brokers(cluster, arguments.expected_brokers, arguments.timeout)

    run_client(wait)
    return 0
