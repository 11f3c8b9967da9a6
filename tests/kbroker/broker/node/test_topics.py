"""The creation of an internal topic, which may outlast the request that began it."""

import pytest
import trio

from kbroker.broker.controller_requests import PATIENCE_S
from kbroker.broker.node.topics import InternalTopics
from kbroker.config import BrokerConfig
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.create_topics import CreatableTopicResult, CreateTopicsResponse
from tests.kbroker.broker.broker_parts import new_controller_requests

TOPIC = "__consumer_offsets"


class Channel:
    def __init__(self, takes_s, code):
        self.takes_s, self.code, self.sent = takes_s, code, 0

    async def send(self, request):
        self.sent += 1
        await trio.sleep(self.takes_s)
        if self.code is ErrorCode.REQUEST_TIMED_OUT:  # no controller was found
            raise RequestError(self.code)
        return CreateTopicsResponse(
            topics=[CreatableTopicResult(name=TOPIC, error_code=self.code, error_message=None)]
        )


@pytest.mark.parametrize(
    ("takes_s", "code"),
    [
        (0, ErrorCode.INVALID_REPLICATION_FACTOR),
        (2 * PATIENCE_S, ErrorCode.INVALID_REPLICATION_FACTOR),
        (30, ErrorCode.REQUEST_TIMED_OUT),
    ],
)
async def test_a_failure_is_logged_once_even_if_no_request_waits_for_it(
    autojump_clock, caplog, takes_s, code
):
    channel = Channel(takes_s, code)
    topics = InternalTopics(channel, BrokerConfig(), new_controller_requests())
    for _ in range(3):
        with pytest.raises(RequestError):
            await topics.ensure(TOPIC)
        await trio.sleep(takes_s)
    assert channel.sent == 3
    assert [(each.levelname, each.getMessage()) for each in caplog.records] == [
        ("WARNING", f"{TOPIC} cannot be created: {RequestError(code)}")
    ]


async def test_a_creation_that_succeeds_after_its_request_has_given_up_is_not_logged(
    autojump_clock, caplog
):
    topics = InternalTopics(
        Channel(2 * PATIENCE_S, ErrorCode.NONE), BrokerConfig(), new_controller_requests()
    )
    with pytest.raises(RequestError):
        await topics.ensure(TOPIC)
    await trio.sleep(2 * PATIENCE_S)
    assert not caplog.records
