"""Creates topics for the broker itself: those it was started with, and internal ones."""

import logging
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

import trio

from kbroker.broker.coordinators.runtime.internal_topics import internal_topic
from kbroker.broker.errors import refusal
from kbroker.broker.log_once import LogOnce
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.create_topics import (
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
)

if TYPE_CHECKING:
    from kbroker.broker.controller_requests import ControllerRequests
    from kbroker.config import BrokerConfig
    from kbroker.config.parsers.topic_spec import TopicSpec
    from kbroker.controller.channel import ControllerChannel

CREATE_TIMEOUT_MS = 30_000
WAIT_FOR_BROKERS_S = 600
RETRY_S = 0.5
_MAY_PASS = (ErrorCode.INVALID_REPLICATION_FACTOR, ErrorCode.REQUEST_TIMED_OUT)

log = logging.getLogger("kbroker.broker")


class InternalTopics:
    """Creates the coordinators' topics at their first use."""

    def __init__(
        self,
        controller: ControllerChannel,
        config: BrokerConfig,
        controller_requests: ControllerRequests,
    ) -> None:
        self._controller = controller
        self._config = config
        self._controller_requests = controller_requests
        self._log_once = LogOnce(trio.current_time)

    async def ensure(self, name: str) -> None:
        """Create the topic unless it exists. Raises the errors of `ControllerRequests.result`."""
        await self._controller_requests.result(
            f"the creation of {name}", partial(self._create, name)
        )

    async def _create(self, name: str) -> None:
        try:
            await create_topic(self._controller, internal_topic(name, self._config))
        except RequestError as error:
            # Logged here, because the request that began this may have stopped waiting.
            if self._log_once.is_news((name, str(error))):
                log.warning("%s cannot be created: %s", name, error)
            raise


async def create_topic(controller: ControllerChannel, topic: CreatableTopic) -> None:
    """Create the topic unless it exists. Raises RequestError if that fails."""
    response = await controller.send(
        CreateTopicsRequest(topics=[topic], timeout_ms=CREATE_TIMEOUT_MS)
    )
    result = response.topics[0]
    if result.error_code not in (ErrorCode.NONE, ErrorCode.TOPIC_ALREADY_EXISTS):
        raise RequestError(ErrorCode(result.error_code), result.error_message)


async def create_when_possible(
    controller: ControllerChannel,
    spec: TopicSpec,
    is_alone: bool,
    *,
    task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Create a topic once there are enough brokers for its replicas, and log a failure.

    The task counts as started after the first attempt.
    """
    if is_alone and (spec.replicas or 0) > 1:
        log.warning("topic %s gets one replica, because this broker is alone", spec.name)
        spec = replace(spec, replicas=1)
    error = await _attempt(controller, spec)
    task_status.started()
    deadline_s = trio.current_time() + (0 if is_alone else WAIT_FOR_BROKERS_S)
    if error is not None and error.code is ErrorCode.INVALID_REPLICATION_FACTOR:
        log.info("topic %s waits for more brokers", spec.name)
    while error is not None and error.code in _MAY_PASS and trio.current_time() < deadline_s:
        await trio.sleep(RETRY_S)
        error = await _attempt(controller, spec)
    if error is not None:
        log.error("cannot create topic %s: %s", spec.name, error)


async def _attempt(controller: ControllerChannel, spec: TopicSpec) -> RequestError | None:
    try:
        await create_topic(controller, creatable(spec))
    except Exception as error:
        return refusal(error, f"the creation of {spec.name}")
    return None


def creatable(spec: TopicSpec) -> CreatableTopic:
    """Convert a spec to an entry of a CreateTopics request."""
    return CreatableTopic(
        name=spec.name,
        num_partitions=-1 if spec.partitions is None else spec.partitions,
        replication_factor=-1 if spec.replicas is None else spec.replicas,
        configs=[CreatableTopicConfig(name=k, value=v) for k, v in spec.configs.items()],
    )
