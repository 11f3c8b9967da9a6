"""The API table: a whole request is refused with one error code, whatever the API and version."""

from annotationlib import Format, get_annotations
from inspect import iscoroutinefunction
from pkgutil import iter_modules
from typing import TYPE_CHECKING, Any

import pytest

from kbroker.broker import handlers
from kbroker.broker.apis import APIS, HOT_APIS
from kbroker.broker.controller_apis import CONTROLLER_APIS, controller_apis_of
from kbroker.broker.requests.forward import forward
from kbroker.common.releases.release import RELEASES
from kbroker.compat.kit import request_for
from kbroker.controller.decisions import DECISIONS
from kbroker.wire import codec
from kbroker.wire.api_keys import API_TABLE
from kbroker.wire.errors import ErrorCode
from kbroker.wire.messages.alter_configs import AlterConfigsRequest, AlterConfigsResource
from kbroker.wire.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from kbroker.wire.messages.delete_records import (
    DeleteRecordsPartition,
    DeleteRecordsRequest,
    DeleteRecordsTopic,
)
from kbroker.wire.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResponse,
)
from kbroker.wire.messages.describe_producers import DescribeProducersRequest, TopicRequest
from kbroker.wire.messages.elect_leaders import ElectLeadersRequest, TopicPartitions
from kbroker.wire.messages.fetch import (
    FetchResponse,
)
from kbroker.wire.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsTopics,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.api import Api
    from kbroker.common.releases.release import Release
    from kbroker.wire.message import Message

CODE = ErrorCode.NOT_CONTROLLER


def refusal(request: Message, version: int, code: ErrorCode, message: str | None) -> Message | None:
    """Build the error response that the API table gives for a request."""
    (row,) = [api for api in APIS if api.request is type(request)]
    return row.refuse(request, version, code, message)


def test_every_handler_module_is_in_the_api_table() -> None:
    modules = [module.name for module in iter_modules(handlers.__path__)]
    # Controllers share the other handlers with brokers, or pass the requests on.
    rows = [*APIS, *(api for api in CONTROLLER_APIS if api.name == "Envelope")]
    names = [API_TABLE[api.key].module for api in rows]
    names += ["old_fetch", "old_produce"]  # for the old record formats
    state = "share_group_state"  # five APIs of the same shape
    assert {state if state in name else name for name in names} == set(modules)


@pytest.mark.parametrize("release", RELEASES.values(), ids=str)
def test_a_controller_serves_the_versions_of_the_release(release: Release) -> None:
    apis = controller_apis_of(release)
    assert len({api.key for api in apis}) == len(apis) > 25
    for api in apis:
        assert (api.min_version, api.max_version) == release.api_versions(api.key, "CONTROLLER")


def test_the_controller_handles_every_api_that_brokers_forward() -> None:
    forwarded = {api.key for api in APIS if api.handle is forward}
    assert len(forwarded) > 5
    assert forwarded <= DECISIONS.keys()


@pytest.mark.parametrize("api", APIS, ids=lambda api: api.name)
def test_every_api_can_encode_an_error_response_at_every_version(api: Api) -> None:
    for version in (*api.request.REMOVED_VERSIONS, *range(api.min_version, api.max_version + 1)):
        request: Any = api.request()
        if api.name == "Produce":
            request.acks = -1
        answer = api.refuse(request, version, CODE, "why")
        assert answer is not None
        codec.encode(answer, version)


def _codes(value: object) -> list[int]:
    """Return all error codes in a response."""
    if isinstance(value, list):
        return [code for each in value for code in _codes(each)]
    names = getattr(type(value), "__slots__", ())
    own = [value.error_code] if "error_code" in names else []  # type: ignore[attr-defined]
    return own + [code for name in names for code in _codes(getattr(value, name))]


REQUESTS: list[tuple[Message, int]] = [
    (
        DeleteRecordsRequest(
            topics=[
                DeleteRecordsTopic(
                    name="t",
                    partitions=[
                        DeleteRecordsPartition(),
                        DeleteRecordsPartition(partition_index=1),
                    ],
                )
            ]
        ),
        2,
    ),
    (DescribeProducersRequest(topics=[TopicRequest(name="t", partition_indexes=[0, 1])]), 2),
    # These also have a top-level error code.
    (
        ElectLeadersRequest(topic_partitions=[TopicPartitions(topic="t", partitions=[0, 1])]),
        1 + 2,
    ),
    (
        AlterPartitionReassignmentsRequest(
            topics=[
                ReassignableTopic(
                    name="t", partitions=[ReassignablePartition(), ReassignablePartition()]
                )
            ]
        ),
        1 + 2,
    ),
    (
        ListPartitionReassignmentsRequest(
            topics=[ListPartitionReassignmentsTopics(name="t", partition_indexes=[0])]
        ),
        1,
    ),
    (AlterConfigsRequest(resources=[AlterConfigsResource(), AlterConfigsResource()]), 2),
]


@pytest.mark.parametrize(("request_", "answers"), REQUESTS, ids=lambda value: type(value).__name__)
def test_an_error_response_sets_the_code_on_every_requested_item(
    request_: Message, answers: int
) -> None:
    answer = refusal(request_, request_.MAX_VERSION, CODE, None)
    assert _codes(answer) == [CODE] * answers


def test_a_describe_configs_error_has_the_codes_default_message() -> None:
    request = DescribeConfigsRequest(resources=[DescribeConfigsResource(resource_type=99)])
    answer = refusal(request, 4, ErrorCode.INVALID_REQUEST, "why")
    assert isinstance(answer, DescribeConfigsResponse)
    assert answer.results[0].error_message == ErrorCode.INVALID_REQUEST.message


def test_a_fetch_refused_as_a_whole_has_no_aborted_transactions() -> None:
    request = request_for.fetch("t", 0, partition_max_bytes=0)
    answer = refusal(request, 12, CODE, None)
    assert isinstance(answer, FetchResponse)
    assert answer.responses[0].partitions[0].aborted_transactions == []


def test_only_the_handlers_of_hot_apis_return_either_a_response_or_a_wait():
    plain = [api for api in APIS if not iscoroutinefunction(api.handle)]
    either = [
        api
        for api in plain
        if get_annotations(api.handle, format=Format.STRING)["return"] != api.response.__name__
    ]
    assert {api.key for api in either} == set(HOT_APIS)
