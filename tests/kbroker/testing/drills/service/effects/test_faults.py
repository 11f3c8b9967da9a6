"""The effects of the troubles of calls, and for how long they last."""

import pytest
import trio

from kbroker.harness.control.drills.troubles.definitions import TROUBLES
from kbroker.harness.control.drills.troubles.events import LinkEffect
from kbroker.harness.control.rules import Effect
from kbroker.testing.drills.service.run.scene.brokers import RoundBrokers
from tests.kbroker.testing.drills.service.samples import cell
from tests.kbroker.testing.drills.service.worlds import CALL_S, World, ended_with

ONCE = 0
MOVED, TOO_FEW = Effect("NOT_LEADER_OR_FOLLOWER"), Effect("NOT_ENOUGH_REPLICAS")
LOADING, ELSEWHERE = Effect("COORDINATOR_LOAD_IN_PROGRESS"), Effect("NOT_COORDINATOR")
# By cell: for how long calls are hit, and the effects in the order in which they first come.
REQUESTS = {
    "write+reset": (ONCE, Effect(disconnect="before")),
    "write+lost-response": (ONCE, Effect(disconnect="after")),
    "write+timed-out": (ONCE, Effect("REQUEST_TIMED_OUT", after=True)),
    "commit+timed-out": (ONCE, Effect("COORDINATOR_NOT_AVAILABLE", after=True)),
    "fetch+refused": (ONCE, MOVED),
    "commit+refused": (ONCE, ELSEWHERE),
    "start.offsets+refused": (ONCE, LOADING),
    "write+down:lasts=8s": (8, TOO_FEW),
    "fetch+down": (3, MOVED),
    "commit+down": (3, LOADING),
    "write+long-down:lasts=7s": (
        7,
        Effect("NOT_ENOUGH_REPLICAS_AFTER_APPEND", after=True),
        TOO_FEW,
    ),
    "write+partition-down:lasts=8s": (8, TOO_FEW),
    "write+rejection:lasts=8s": (8, Effect("TOPIC_AUTHORIZATION_FAILED")),
    "write+split": (ONCE, MOVED._replace(after=True)),
    "fetch+short": (ONCE, Effect(max_bytes=1)),
    "fetch+denied": (ONCE, Effect("TOPIC_AUTHORIZATION_FAILED")),
    "write+abortable": (ONCE, Effect("INVALID_TXN_STATE")),
    "fetch+read-replica": (ONCE, Effect(redirect=True)),
    "fetch+damaged-batch:lasts=8s": (8, Effect(damage=True)),
    "create-topics+slow-controller": (ONCE, Effect("REQUEST_TIMED_OUT", after=True)),
    "create-topics+created-meanwhile": (ONCE, Effect("TOPIC_ALREADY_EXISTS", after=True)),
}
# test_errors.py has the errors of these.
CONDITIONS = {
    **{
        f"{moment}+{name}:lasts=7s": 7
        for moment, names in {
            "fetch": ("no-leader", "lagging-leader", "failed-disk", "unknown-topic"),
            "write": ("unknown-partition",),
            "commit": ("no-coordinator", "loading-coordinator"),
            "end": ("busy-transaction",),
            "first.list-offsets": ("no-end-offset",),
            "start.offsets": ("unstable-offsets",),
            "start.find-coordinator": ("full-group",),
            "create-topics": ("no-controller",),
            "start.fetch": ("full-share-sessions",),
        }.items()
        for name in names
    },
    **dict.fromkeys(("write+server-error", "write+corrupt", "fetch+evicted-session"), ONCE),
    "commit+lost-share-session": ONCE,
    # The scripted service makes the lookup that ends them at once.
    **dict.fromkeys(("write+old-leader", "commit+old-coordinator"), ONCE),
}
RESET, DOWN = LinkEffect(resets=True), LinkEffect(resets=True, is_down=True)
LOST = LinkEffect(loses_response=True)
# By trouble: for how long calls are hit, the effect in any protocol, and another in plain HTTP/1.
LINKS = {
    "reset": (ONCE, RESET),
    "lost-response": (ONCE, LOST),
    "refused": (ONCE, None, LinkEffect(status=503)),
    "down:lasts=7s": (7, DOWN),
    "long-down:lasts=7s": (7, DOWN, LinkEffect(status=503)),
    "record-down:lasts=7s": (7, RESET, LinkEffect(status=503)),
    "poison-record:lasts=7s": (7, RESET, LinkEffect(status=422)),
    "connection-refused:lasts=7s": (7, DOWN._replace(refuses_connections=True)),
    "connect-timeout:lasts=7s": (7, DOWN._replace(ignores_connections=True)),
    "closed": (ONCE, RESET._replace(closes=True)),
    "closed-after": (ONCE, LOST._replace(closes=True)),
    "cut-response": (ONCE, LOST._replace(cuts_response=True)),
    "slow-response": (ONCE, LinkEffect(slow_s=1)),
    "slow-response:lasts=7s": (ONCE, LinkEffect(slow_s=7)),
    "black-hole:lasts=7s": (7, RESET._replace(is_silent=True)),
    "no-response:lasts=7s": (7, LOST._replace(is_silent=True)),
    "dead-connection": (ONCE, RESET._replace(is_silent=True)),
    **{f"status-{n}": (ONCE, None, LinkEffect(status=n)) for n in (302, 307, 408, 409, 412, 413)},
    **{
        f"status-{n}:lasts=7s": (7, None, LinkEffect(status=n))
        for n in (400, 401, 403, 404, 429, 500, 502, 504)
    },
    **{
        f"status-{n}-after": (ONCE, None, LOST._replace(status=n))
        for n in (409, 412, 500, 502, 504)
    },
    "retry-date": (ONCE, None, LinkEffect(status=503, names_date=True)),
    "interim-response": (ONCE, None, LinkEffect(has_interim=True)),
    "reframed-response": (ONCE, None, LinkEffect(is_reframed=True)),
    "connection-close": (ONCE, None, LinkEffect(is_last=True)),
}
HANGS = ("write+delayed:lasts=7s", "db.1+delayed:lasts=7s")
FLAKY = "busy+flaky:lasts=7s"


class Calls:
    """Plays a cell, and notes the times and effects of the calls that were hit."""

    def __init__(self, monkeypatch):
        self.world, self.hits, self.longest_s = World(monkeypatch), [], 0
        interceptor = self.world.session.interceptor
        interceptor.on_request = self._noting(interceptor.on_request, lambda e: e and e.effect)
        interceptor.on_link = self._noting(interceptor.on_link, lambda e: any(e) and e)

    async def play(self, name):
        """Return for how long calls were hit, and their effects."""
        assert ended_with(await self.world.verdict_on(cell(name))) == (None, [])
        times, effects = zip(*self.hits, strict=True) if self.hits else ([0], [])
        return times[-1] - times[0], *dict.fromkeys(effects)

    def _noting(self, real, effect_of):
        async def call(*arguments):
            began_s, result = trio.current_time(), await real(*arguments)
            self.longest_s = max(self.longest_s, trio.current_time() - began_s)
            if effect := effect_of(result):
                self.hits.append((trio.current_time(), effect))
            return result

        return call


def about(seconds):
    return pytest.approx(seconds, abs=CALL_S)


@pytest.mark.parametrize("name", REQUESTS)
async def test_requests_get_the_effect_for_the_time_in_the_row(autojump_clock, monkeypatch, name):
    (lasts_s, *effects), calls = REQUESTS[name], Calls(monkeypatch)
    assert await calls.play(name) == (about(lasts_s), *effects)
    assert lasts_s or len(calls.hits) == 1


@pytest.mark.parametrize("name", CONDITIONS)
async def test_a_state_of_the_brokers_lasts_as_its_row_says(autojump_clock, monkeypatch, name):
    async def perform(own, operation, **arguments):
        performed.append((operation, arguments))

    calls, performed = Calls(monkeypatch), []
    monkeypatch.setattr(RoundBrokers, "perform", perform)
    lasts_s, first, *_ = await calls.play(name)
    assert (lasts_s, first.after) == (about(CONDITIONS[name]), False)
    # No session can expire while no coordinator runs.
    is_paused = "no-coordinator" in name or "loading-coordinator" in name
    assert performed == [("extend_sessions", {"seconds": 7})] * is_paused


@pytest.mark.parametrize("name", LINKS)
async def test_calls_on_a_link_get_the_effect_for_the_time_in_the_row(
    autojump_clock, monkeypatch, name
):
    (lasts_s, *effects), calls = LINKS[name], Calls(monkeypatch)
    assert await calls.play(f"db.1+{name}") == (about(lasts_s), effects[-1])
    assert lasts_s or len(calls.hits) == 1
    assert cell(f"db.1+{name}").fault.link_effect(is_http=False) == effects[0]


@pytest.mark.parametrize("name", HANGS)
async def test_a_delayed_call_hangs_and_is_not_changed(autojump_clock, monkeypatch, name):
    calls = Calls(monkeypatch)
    assert (await calls.play(name), calls.longest_s) == ((0,), about(7))


async def test_flaky_brokers_hit_several_apis_within_their_time(autojump_clock, monkeypatch):
    lasts_s, *effects = await Calls(monkeypatch).play(FLAKY)
    assert (lasts_s <= 8, trio.current_time() >= 7, len(effects) > 1) == (True,) * 3


def test_a_lasting_fault_spares_other_partitions_and_records_if_its_row_says_so():
    spreads = {name: each.fault.spread.name for name, each in TROUBLES.items() if each.fault}
    assert {name: each for name, each in spreads.items() if each != "ALL"} == {
        **dict.fromkeys(("partition-down", "split"), "PARTITION"),
        **dict.fromkeys(("record-down", "poison-record"), "RECORD"),
    }


def test_a_status_spares_the_calls_for_which_it_would_be_ordinary_or_impossible():
    def sparing(**call):
        faults = {name: each.fault for name, each in TROUBLES.items() if "status" in name}
        return {name[7:] for name, e in faults.items() if not e.link_effect(is_http=True, **call)}

    assert sparing(is_write=False) == {"404", "409", "409-after", "412", "412-after", "413"}
    assert sparing(is_conditional=False) == {"412", "412-after"}
