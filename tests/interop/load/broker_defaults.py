"""Dynamic settings of all brokers."""

from typing import TYPE_CHECKING

from kbroker.wire.messages.incremental_alter_configs import (
    IncrementalAlterConfigsResponse,
)
from tests.kit.messages import set_configs

if TYPE_CHECKING:
    from kbroker.compat.raw import RawClient

BROKER_RESOURCE = 4


def alter(raw: RawClient, values: dict[str, str]) -> None:
    """Set dynamic values of all brokers."""
    response = raw.ask(set_configs(BROKER_RESOURCE, "", values), 1, IncrementalAlterConfigsResponse)
    assert not response.responses[0].error_code, response
