"""Rules of the APIs that need a right on the cluster. Source: KafkaApis, ControllerApis."""

from typing import TYPE_CHECKING, Final

from kbroker.broker.handlers.describe_cluster import check_controllers_register
from kbroker.broker.requests.results import completed
from kbroker.common.security.acl import AclOperation

from .call import (
    CLUSTER,
    DENIED,
    DESCRIBE,
    AccessRule,
    Call,
)

if TYPE_CHECKING:
    from kbroker.broker.requests.results import Result
    from kbroker.wire.message import Message
    from kbroker.wire.messages.describe_cluster import (
        DescribeClusterRequest,
        DescribeClusterResponse,
    )

# The APIs whose refusal in Kafka does not name the missing right.
_MESSAGES: Final[dict[str, str | None]] = {
    **dict.fromkeys(("DescribeClientQuotas", "DescribeUserScramCredentials")),
    **dict.fromkeys(
        (
            "AlterClientQuotas",
            "DescribeQuorum",
            "AddRaftVoter",
            "RemoveRaftVoter",
            "ControllerRegistration",
            *(f"{verb}ShareGroupState" for verb in ("Initialize", "Read", "Write", "Delete")),
            "ReadShareGroupStateSummary",
        ),
        DENIED[CLUSTER].message,
    ),
}


def _needs(operation: AclOperation) -> AccessRule:
    def rule(request: Message, call: Call) -> Result:
        if call.access.allows(operation, CLUSTER):
            return call.proceed(request)
        return call.refuse(request, CLUSTER, _message(operation, call))

    return rule


def _message(operation: AclOperation, call: Call) -> str | None:
    """Return the message with which the release refuses this API, if it has one."""
    name, behaviour = call.api.name, call.ctx.services.config.release.behaviour
    if name in _MESSAGES:
        return _MESSAGES[name]
    if name == "UnregisterBroker" and not behaviour.explains_refused_unregistration:
        return None
    if behaviour.names_missing_cluster_right:
        return f"Request {name} needs {operation.name} permission."
    return f"Request {name} is not authorized."


action: Final = _needs(AclOperation.CLUSTER_ACTION)
alter: Final = _needs(AclOperation.ALTER)
alter_configs: Final = _needs(AclOperation.ALTER_CONFIGS)
describe: Final = _needs(DESCRIBE)
describe_configs: Final = _needs(AclOperation.DESCRIBE_CONFIGS)


def alter_or_action(request: Message, call: Call) -> Result:
    """Admit administrators and brokers."""
    if call.access.has(AclOperation.ALTER, CLUSTER):
        return call.proceed(request)
    return action(request, call)


async def describe_cluster(request: DescribeClusterRequest, call: Call) -> Message | None:
    """Admit everybody at a broker, and require Alter at a controller."""
    if call.ctx.services.is_broker:
        result = call.proceed(request)
    else:
        check_controllers_register(call.ctx.services.image)  # Kafka checks this before the right
        result = alter(request, call)
    response: DescribeClusterResponse = await completed(result)
    supported = response.cluster_authorized_operations
    response.cluster_authorized_operations = call.authorized_operations(supported, CLUSTER)
    return response
