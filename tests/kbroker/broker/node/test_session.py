"""When a broker can be certain that it has not been fenced."""

import pytest
import trio

from kbroker.broker.node.session import Session

TIMEOUT_S = 9


class Machine:
    """A wall clock that also runs while the machine sleeps, and the contact with the quorum."""

    slept_s = 0
    has_quorum = True

    def wall_ms(self):
        return round((trio.current_time() + self.slept_s) * 1000)


@pytest.fixture
def machine():
    return Machine()


@pytest.fixture
async def session(machine):
    session = Session(TIMEOUT_S * 1000, machine, lambda: machine.has_quorum)
    assert not session.is_certain()
    session.renew(trio.current_time())
    assert session.is_certain()
    return session


async def test_a_session_counts_from_the_sending_of_a_heartbeat(autojump_clock, session):
    sent_s = trio.current_time()
    await trio.sleep(TIMEOUT_S - 1)
    session.renew(sent_s)
    assert session.is_certain()
    await trio.sleep(1)
    assert not session.is_certain()


async def test_a_session_runs_out_while_the_machine_sleeps(autojump_clock, session, machine):
    machine.slept_s = TIMEOUT_S
    assert not session.is_certain()


async def test_a_session_is_not_certain_without_the_quorum(autojump_clock, session, machine):
    machine.has_quorum = False
    assert not session.is_certain()


@pytest.mark.parametrize("was_fenced", [True, False])
async def test_a_session_with_a_gap_is_certain_again_after_a_whole_timeout(
    autojump_clock, session, was_fenced
):
    if was_fenced:
        session.end()
    else:
        await trio.sleep(TIMEOUT_S)
    for _ in range(TIMEOUT_S):
        session.renew(trio.current_time())
        assert not session.is_certain()
        await trio.sleep(1)
    assert session.is_certain()
