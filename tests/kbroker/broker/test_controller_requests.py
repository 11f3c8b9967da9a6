"""Requests share what the broker asks of the controller, and do not wait long for it."""

import pytest
import trio

from kbroker.broker.controller_requests import OVERDUE_MAX, ControllerRequests
from kbroker.wire.errors import ErrorCode, RequestError


class Controller:
    def __init__(self, takes_s, error=None):
        self.takes_s, self.error, self.begun, self.ended = takes_s, error, 0, 0

    async def work(self):
        self.begun += 1
        await trio.sleep(self.takes_s)
        self.ended += 1
        if self.error:
            raise self.error
        return "done"


@pytest.fixture
def controller_requests(nursery):
    controller_requests = ControllerRequests(1.0)
    controller_requests.start(nursery.start_soon)
    return controller_requests


async def outcomes(controller_requests, controller, names):
    found = []

    async def ask(name):
        try:
            found.append(await controller_requests.result(name, controller.work))
        except RequestError as error:
            found.append(error.code)

    async with trio.open_nursery() as nursery:
        for name in names:
            nursery.start_soon(ask, name)
    return found


@pytest.mark.parametrize(
    ("error", "outcome"),
    [
        (None, "done"),
        (RequestError(ErrorCode.POLICY_VIOLATION), ErrorCode.POLICY_VIOLATION),
        (KeyError("a bug"), ErrorCode.UNKNOWN_SERVER_ERROR),
    ],
)
async def test_requests_at_one_time_share_an_outcome_and_a_later_one_asks_again(
    controller_requests, autojump_clock, error, outcome
):
    controller = Controller(0.5, error)
    assert await outcomes(controller_requests, controller, "aaa") == [outcome] * 3
    assert await outcomes(controller_requests, controller, "a") == [outcome]
    assert controller.begun == 2


async def test_an_overdue_controller_request_goes_on_and_no_client_waits(
    controller_requests, autojump_clock
):
    controller = Controller(30)
    for name in "aab":
        assert await outcomes(controller_requests, controller, name) == [
            ErrorCode.REQUEST_TIMED_OUT
        ]
        assert trio.current_time() == 1
    await trio.sleep(31)
    assert (controller.begun, controller.ended) == (2, 2)
    assert await outcomes(controller_requests, Controller(0.9), "a") == ["done"]


async def test_only_overdue_controller_requests_are_limited_in_number(
    controller_requests, autojump_clock
):
    names = list(map(str, range(2 * OVERDUE_MAX)))
    assert set(await outcomes(controller_requests, Controller(0.5), names)) == {"done"}
    silent = Controller(30)
    for name in names:
        assert await outcomes(controller_requests, silent, [name]) == [ErrorCode.REQUEST_TIMED_OUT]
    assert silent.begun == OVERDUE_MAX
