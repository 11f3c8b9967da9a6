"""Checks that several APIs of share groups have in common."""

from typing import TYPE_CHECKING, Final

from kbroker.broker.coordinators.group.types import SHARE
from kbroker.wire.errors import ErrorCode, RequestError

if TYPE_CHECKING:
    from kbroker.controller.image.metadata_image import MetadataImage

MEMBER_ID_LENGTH_MAX: Final = 36


def check_enabled(image: MetadataImage) -> None:
    """Raise RequestError if share.version is 0. No broker setting turns share groups off."""
    if not image.features.get(SHARE.feature):
        raise RequestError(ErrorCode.UNSUPPORTED_VERSION)


def is_member_id(text: str) -> bool:
    """Return True unless the text is empty or longer than a UUID."""
    return 0 < len(text) <= MEMBER_ID_LENGTH_MAX


def check_member_id(member_id: str | None) -> str:
    """Return the member id. Raises RequestError if it is missing or invalid."""
    if member_id is None or not is_member_id(member_id):
        raise RequestError(ErrorCode.INVALID_REQUEST)
    return member_id
