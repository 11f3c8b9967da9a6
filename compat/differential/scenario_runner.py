"""Run scenarios on brokers, and record the outcome of each step."""

import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import TYPE_CHECKING

from kbroker.compat.served import Prefer
from kbroker.system.tuning import without_collection
from kbroker.wire.api_keys import API_TABLE, ApiKey
from kbroker.wire.messages.delete_topics import DeleteTopicsRequest
from kbroker.wire.messages.metadata import MetadataRequest, MetadataResponse

from .normal import Names
from .peer import Peer

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from kbroker.compat.raw import Connector

    from .peer import Entry
    from .scenarios import Scenario

Served = dict[int, range]


@dataclass(frozen=True)
class Side:
    """A broker's address, node id and advertised versions."""

    host: str
    port: int
    node_id: int
    served: Served  # versions by API key, as advertised
    others: Mapping[int, int]  # the ids of other brokers, by port
    connector: Connector

    @classmethod
    def of(cls, host: str, port: int, connector: Connector) -> Side:
        """Query a broker's versions and metadata. Raises OSError if it cannot be reached."""
        with connector.connect(host, port) as client:
            served = client.served
            metadata = client.ask(MetadataRequest(topics=[]), Prefer(1), MetadataResponse)
        ids = {broker.port: broker.node_id for broker in metadata.brokers}
        node_id = ids.pop(port, metadata.controller_id)
        return cls(host, port, node_id, served, ids, connector)


@dataclass
class Observations:
    """The transcript of one scenario on one broker. `end` says why it stopped early, if it did."""

    names: Names
    transcript: list[Entry]
    end: str = ""
    latest: Entry | None = None  # the last exchange, even if it was a preparation
    history: Sequence[Entry] = ()  # the transcript with the preparations


def askable(left: Served, right: Served) -> Served:
    """Return the versions that both brokers serve, of the APIs that we know."""
    found = {}
    for key, first in left.items():
        second = right.get(key, range(0))
        start, stop = max(first.start, second.start), min(first.stop, second.stop)
        if key in API_TABLE and start < stop:
            found[key] = range(start, stop)
    # Since Kafka 4.0, Produce is advertised from version 0 for the sake of librdkafka, but the old
    # record formats are refused. A broker that has them also advertises Fetch from version 0.
    if ApiKey.PRODUCE in found and 0 not in found.get(ApiKey.FETCH, ()):
        served, removed = found[ApiKey.PRODUCE], API_TABLE[ApiKey.PRODUCE].removed_versions
        found[ApiKey.PRODUCE] = range(max(served.start, removed.stop), served.stop)
    return found


def runnable(scenarios: Sequence[Scenario], versions: Served) -> list[Scenario]:
    """Return the scenarios whose APIs are all served, at the versions that they need."""
    return [s for s in scenarios if s.is_runnable(versions)]


@without_collection()  # it would walk the growing transcripts over and over
def run_all(
    scenarios: Sequence[Scenario],
    sides: Mapping[str, Side],
    versions: Served,
    seed: str,
    *,
    at_once: int,
) -> list[dict[str, Observations]]:
    """Run each scenario on all sides at once, `at_once` at a time, and the `alone` ones last.

    A side's key is a letter that keeps its names apart, in case two sides are the same broker.
    """
    alone = [scenario for scenario in scenarios if scenario.alone]
    together = [scenario for scenario in scenarios if not scenario.alone]
    # When a topic is deleted, the old group coordinator drops all empty groups without offsets.
    keeping = [each for each in together if DeleteTopicsRequest not in each.requests]
    deleting = [each for each in together if DeleteTopicsRequest in each.requests]
    together = keeping + deleting
    observed: list[dict[str, Observations]] = []
    # Apache Kafka verifies concurrent transactional writes together, and the version of the first
    # one selects the error code of all. So such scenarios take turns.
    with ThreadPoolExecutor(at_once) as pool, ThreadPoolExecutor(1) as in_turn:
        for phase in (keeping, deleting):
            running = [
                (in_turn if _is_transactional(one) else pool).submit(
                    _run_scenario, one, sides, versions, seed
                )
                for one in phase
            ]
            try:
                observed += [each.result() for each in running]
            finally:  # an interrupt must not wait for the scenarios that have not begun
                for each in running:
                    each.cancel()
    observed += [_run_scenario(scenario, sides, versions, seed) for scenario in alone]
    found = dict(zip([s.name for s in together + alone], observed, strict=True))
    return [found[scenario.name] for scenario in scenarios]


def _is_transactional(scenario: Scenario) -> bool:
    keys = (ApiKey.END_TXN, ApiKey.TXN_OFFSET_COMMIT)
    return any(request.API_KEY in keys for request in scenario.requests)


def _run_scenario(
    scenario: Scenario, sides: Mapping[str, Side], versions: Served, seed: str
) -> dict[str, Observations]:
    now_ms = time.time_ns() // 1_000_000
    title = scenario.name.replace("_", "-").replace(".", "-")
    peers = {
        letter: Peer(
            side.host,
            side.port,
            versions,
            f"diff-{seed}{letter}-{title}",
            now_ms,
            connector=side.connector,
            served=side.served,
        )
        for letter, side in sides.items()
    }
    ends = dict.fromkeys(peers, "")

    def run(letter: str) -> None:
        peer = peers[letter]
        try:
            scenario.run(peer)
        except Exception as error:  # an exception is one of a scenario's results
            last = traceback.extract_tb(error.__traceback__)[-1]
            ends[letter] = f"{type(error).__name__}: {error} ({last.name})".replace(
                peer.prefix, "@"
            )
        finally:
            peer.close()
            for entry in peer.transcript:
                entry.marks.update(scenario.marks)

    threads = [threading.Thread(target=run, args=(letter,)) for letter in peers]
    for thread in threads:
        thread.start()
        if scenario.in_turn:
            thread.join()
    for thread in threads:
        thread.join()
    return {
        letter: Observations(
            Names(
                peer.host,
                peer.port,
                peer.prefix,
                now_ms,
                sides[letter].node_id,
                peer.topic_ids,
                sides[letter].others,
            ),
            peer.transcript,
            ends[letter],
            peer.latest,
            peer.history,
        )
        for letter, peer in peers.items()
    }
