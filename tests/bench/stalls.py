"""Small requests with large responses: how long another client waits meanwhile."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from statistics import median
from typing import TYPE_CHECKING, Any

from kbroker.compat.brokers import API_VERSIONS_V0
from kbroker.compat.kit import request_for
from kbroker.compat.kit.waiting import attempts
from kbroker.wire import codec
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.codes import ResourceType
from kbroker.wire.messages.describe_groups import DescribeGroupsRequest
from kbroker.wire.messages.find_coordinator import FindCoordinatorRequest
from kbroker.wire.messages.metadata import MetadataRequest
from kbroker.wire.response_errors import error_codes
from tests.bench import admin
from tests.bench.findings import Findings
from tests.bench.load import create_topic
from tests.kit.messages import set_configs
from tests.kit.unguarded import connect_unguarded

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kbroker.compat.brokers import BrokerProcess
    from kbroker.compat.raw import RawClient
    from kbroker.wire.message import Message
    from tests.bench.sizes import Sizes

TOPIC = "bench-stalls"
GROUP_KEY = 0
CONNECTIONS = 16  # that fill the broker, each with one request in flight
WARM_UPS, MEASURED = 2, 5
PING_PAUSE_S = 0.001


def stalls(broker: BrokerProcess, sizes: Sizes, _groups: frozenset[str]) -> Findings:
    """Fill a broker, and ping it while another client asks for all that it has of each kind."""
    groups = [f"group-{number}" for number in range(sizes.described_groups)]
    create_topic(broker, TOPIC)
    _add_groups(broker, groups)
    admin.add_partitions(broker, TOPIC, sizes.many_partitions)
    cases: dict[str, tuple[Message, int, int, Callable[[Any], int]]] = {
        "groups": (
            *(DescribeGroupsRequest(groups=groups), 5, len(groups)),
            lambda response: sum(each.group_state == "Empty" for each in response.groups),
        ),
        "metadata": (
            *(MetadataRequest(topics=None), 12, sizes.many_partitions),
            lambda response: sum(len(each.partitions) for each in response.topics),
        ),
    }
    found = Findings()
    for name, case in cases.items():
        runs = [_measure(broker, number, *case) for number in range(WARM_UPS + MEASURED)]
        found.values[f"stalls.{name}"] = median(ping for ping, _ in runs[WARM_UPS:])
        found.values[f"stalls.{name}.response"] = median(whole for _, whole in runs[WARM_UPS:])
    return found


def _measure(
    broker: BrokerProcess,
    number: int,
    request: Message,
    version: int,
    entries_min: int,
    count: Callable[[Any], int],
) -> tuple[float, float]:
    """Return the longest ping during a request, and the time until its response, in ms."""
    with _connect(broker) as client:
        # A change of the metadata empties kbroker's cache of Metadata responses.
        change = set_configs(ResourceType.TOPIC, TOPIC, {"flush.ms": f"{10**9 + number}"})
        _check(client.ask(change, 1, _response_class(change)))
    ping_ms, whole_ms, frame = longest_ping(broker, lambda client: client.send(request, version))
    if number == WARM_UPS - 1:
        kind = _response_class(request)
        response = codec.decode(kind, version, frame, 5)  # both versions are flexible
        if count(response) < entries_min:
            raise ValueError(f"{kind.__name__} has {count(response)} of {entries_min} entries")
    return ping_ms, whole_ms


def longest_ping(
    broker: BrokerProcess,
    send: Callable[[RawClient], object],
    clock: Callable[[], float] = time.perf_counter,
) -> tuple[float, float, bytes]:
    """Let `send` send a request, and ping the broker from another client until the response.

    Return the longest ping and the time until the response, in ms of `clock`, and the response.
    """
    with _connect(broker) as asking, _connect(broker) as pinging, ThreadPoolExecutor(1) as reader:
        asking.exchange(API_VERSIONS_V0)
        pinging.exchange(API_VERSIONS_V0)
        began, longest_s = clock(), -1.0
        send(asking)
        reading = reader.submit(lambda: (asking.read_frame(), clock()))
        while not (longest_s >= 0 and reading.done()):
            before = clock()
            pinging.exchange(API_VERSIONS_V0)
            longest_s = max(longest_s, clock() - before)
            time.sleep(PING_PAUSE_S)
        frame, ended = reading.result()
    return longest_s * 1000, (ended - began) * 1000, frame


def _add_groups(broker: BrokerProcess, groups: list[str]) -> None:
    _ask_all(broker, [FindCoordinatorRequest(key="group", key_type=GROUP_KEY)], 3)
    _ask_all(broker, [request_for.commit(each, TOPIC, {0: 1}) for each in groups], 8)


def _ask_all(broker: BrokerProcess, requests: Sequence[Message], version: int) -> None:
    """Send requests, and repeat those that fail, as they do while a coordinator loads."""
    kind = _response_class(requests[0])
    with ExitStack() as stack:
        clients = [stack.enter_context(_connect(broker)) for _ in range(CONNECTIONS)]
        for start in range(0, len(requests), CONNECTIONS):
            left = requests[start : start + CONNECTIONS]
            for attempt in attempts(f"{kind.__name__} has errors", interval_s=admin.POLL_S):
                sent = [(c, c.send(each, version)) for c, each in zip(clients, left, strict=False)]
                codes = attempt.result = [error_codes(c.receive(n, version, kind)) for c, n in sent]
                left = [each for each, errors in zip(left, codes, strict=True) if errors]
                if not left:
                    break


def _connect(broker: BrokerProcess) -> RawClient:
    return connect_unguarded(broker.host, broker.port, admin.TIMEOUT_S)


def _response_class(request: Message) -> Any:
    return API_TABLE[ApiKey(request.API_KEY or 0)].response


def _check(response: Message) -> None:
    if error_codes(response):
        raise ValueError(f"the broker has refused a request: {response}")
