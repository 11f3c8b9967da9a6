"""The faults of calls, as a scripted service meets them."""

import pytest
import trio

from kbroker.drills.faults.definitions import FAULTS
from kbroker.drills.run.context.brokers import RoundBrokers
from tests.kbroker.drills.run.worlds import CALL_S, World, ended_with
from tests.kbroker.drills.samples import scenario

from .faults import CONDITIONS, FLAKY, HANGS, LINKS, REQUESTS


class Calls:
    """Runs a scenario, and notes the times and effects of the calls that were hit."""

    def __init__(self, monkeypatch):
        self.world, self.hits, self.longest_s = World(monkeypatch), [], 0
        interceptor = self.world.live.interceptor
        interceptor.on_request = self._noting(interceptor.on_request, lambda e: e and e.effect)
        interceptor.on_link = self._noting(interceptor.on_link, lambda e: any(e) and e)

    async def run_round(self, name):
        """Return for how long calls were hit, and their effects."""
        assert ended_with(await self.world.verdict_on(scenario(name))) == (None, [])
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
    assert await calls.run_round(name) == (about(lasts_s), *effects)
    assert lasts_s or len(calls.hits) == 1


@pytest.mark.parametrize("name", CONDITIONS)
async def test_a_state_of_the_brokers_lasts_as_its_row_says(autojump_clock, monkeypatch, name):
    async def perform(own, operation, **arguments):
        performed.append((operation, arguments))

    calls, performed = Calls(monkeypatch), []
    monkeypatch.setattr(RoundBrokers, "perform", perform)
    lasts_s, first, *_ = await calls.run_round(name)
    assert (lasts_s, first.after) == (about(CONDITIONS[name]), False)
    # No session can expire while no coordinator runs.
    is_paused = "no-coordinator" in name or "loading-coordinator" in name
    assert performed == [("extend_sessions", {"seconds": 7})] * is_paused


@pytest.mark.parametrize("name", LINKS)
async def test_calls_on_a_link_get_the_effect_for_the_time_in_the_row(
    autojump_clock, monkeypatch, name
):
    (lasts_s, *effects), calls = LINKS[name], Calls(monkeypatch)
    assert await calls.run_round(f"db.1+{name}") == (about(lasts_s), effects[-1])
    assert lasts_s or len(calls.hits) == 1
    assert scenario(f"db.1+{name}").call_fault.link_effect(is_http=False) == effects[0]


@pytest.mark.parametrize("name", HANGS)
async def test_a_delayed_call_hangs_and_is_not_changed(autojump_clock, monkeypatch, name):
    calls = Calls(monkeypatch)
    assert (await calls.run_round(name), calls.longest_s) == ((0,), about(7))


async def test_flaky_brokers_hit_several_apis_within_their_time(autojump_clock, monkeypatch):
    lasts_s, *effects = await Calls(monkeypatch).run_round(FLAKY)
    assert (lasts_s <= 8, trio.current_time() >= 7, len(effects) > 1) == (True,) * 3


@pytest.mark.parametrize(
    ("name", "spares_reads", "spares_unconditional"),
    [
        *((each, True, False) for each in ("404", "409", "409-after", "413")),
        *((each, True, True) for each in ("412", "412-after")),
        ("500", False, False),
    ],
)
def test_an_http_status_is_not_injected_where_it_would_be_ordinary_or_impossible(
    name, spares_reads, spares_unconditional
):
    call_fault = FAULTS[f"status-{name}"].call_fault
    assert (call_fault.link_effect(is_http=True, is_write=False) is None) == spares_reads
    assert (
        call_fault.link_effect(is_http=True, is_conditional=False) is None
    ) == spares_unconditional
