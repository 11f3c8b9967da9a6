"""UnregisterController: removing a controller's registration."""

import pytest

from kbroker.controller.features import CONTROLLER_UNREGISTRATION_SINCE, METADATA_VERSION
from kbroker.controller.image.metadata_image import MetadataImage
from kbroker.controller.image.parts import ControllerImage
from kbroker.controller.image.to_records import controller_record
from kbroker.controller.records import decode_record, encode_record
from kbroker.controller.snapshot import snapshot_records
from kbroker.controller.state.controllers import decide_unregister_controller
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.unregister_controller import UnregisterControllerRequest
from kbroker.wire.records.register_controller_record import RegisterControllerRecord
from kbroker.wire.records.unregister_controller_record import UnregisterControllerRecord
from tests.controller.parts import Cluster


def cluster_at(level: int) -> Cluster:
    """Create a cluster at this metadata.version with controllers 1 (active), 2 and 3."""
    cluster = Cluster()
    for node in (1, 2, 3):
        registered = ControllerImage(
            controller_id=node, incarnation_id=b"%16d" % node, endpoints={}, features={}
        )
        cluster.commit([controller_record(registered)])
    cluster.image.features[METADATA_VERSION] = level
    return cluster


def test_an_unregistered_controller_is_removed_from_the_image_and_from_snapshots() -> None:
    cluster = cluster_at(CONTROLLER_UNREGISTRATION_SINCE)
    result = decide_unregister_controller(
        cluster.context(), UnregisterControllerRequest(controller_id=2)
    )
    assert result.records == (UnregisterControllerRecord(controller_id=2),)
    (value,) = (encode_record(each, CONTROLLER_UNREGISTRATION_SINCE) for each in result.records)
    assert value == bytes.fromhex("01 1d 00 00000002 00")
    delta = cluster.image.apply([decode_record(value)], cluster.end_offset, 1)
    assert delta.other_changes
    assert sorted(cluster.image.controllers) == [1, 3]
    kept = [
        each
        for each in snapshot_records(cluster.image)
        if isinstance(each, RegisterControllerRecord)
    ]
    assert [each.controller_id for each in kept] == [1, 3]


@pytest.mark.parametrize(
    ("level", "controller_id", "code", "message"),
    [
        (
            33,
            99,
            ErrorCode.CONTROLLER_ID_NOT_REGISTERED,
            "Controller ID 99 is not currently registered.",
        ),
        (
            33,
            1,
            ErrorCode.INVALID_REQUEST,
            "Controller cannot unregister itself while it is active.",
        ),
        (
            32,
            1,
            ErrorCode.INVALID_REQUEST,
            "Controller cannot unregister itself while it is active.",
        ),
        (
            32,
            2,
            ErrorCode.UNSUPPORTED_VERSION,
            "The current MetadataVersion is too old to support controller unregistration.",
        ),
        (
            32,
            99,
            ErrorCode.UNSUPPORTED_VERSION,
            "The current MetadataVersion is too old to support controller unregistration.",
        ),
    ],
)
def test_an_invalid_controller_unregistration_is_refused_with_kafkas_error(
    level: int, controller_id: int, code: ErrorCode, message: str
) -> None:
    with pytest.raises(RequestError) as refusal:
        decide_unregister_controller(
            cluster_at(level).context(), UnregisterControllerRequest(controller_id=controller_id)
        )
    assert (refusal.value.code, refusal.value.message) == (code, message)


def test_replaying_the_removal_of_an_unknown_controller_raises() -> None:
    with pytest.raises(KeyError):
        MetadataImage().replay(UnregisterControllerRecord(controller_id=2), 0)
