"""Decides on changes of SCRAM credentials. Source: ScramControlManager."""

from typing import TYPE_CHECKING

from kbroker.common.containment import refusal
from kbroker.common.security.credentials import ITERATIONS_MAX, ITERATIONS_MIN, SCRAM_BY_CODE
from kbroker.controller.features import SCRAM_SINCE
from kbroker.wire.errors import ErrorCode, RequestError
from kbroker.wire.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
    AlterUserScramCredentialsResult,
    ScramCredentialDeletion,
    ScramCredentialUpsertion,
)
from kbroker.wire.records.remove_user_scram_credential_record import RemoveUserScramCredentialRecord

from .result import Result

if TYPE_CHECKING:
    from kbroker.controller.context import DecisionContext
    from kbroker.controller.image.metadata_image import MetadataImage
    from kbroker.turns.steps import Steps
    from kbroker.wire.message import Message

    Change = ScramCredentialDeletion | ScramCredentialUpsertion


def decide_alter_user_scram_credentials(
    context: DecisionContext, request: AlterUserScramCredentialsRequest
) -> Steps[Result[AlterUserScramCredentialsResponse]]:
    """Return one result for each user. A user may appear only once, even for two mechanisms."""
    records: dict[str, Message] = {}
    errors: dict[str, RequestError] = {}
    changes: list[Change] = [*request.deletions, *request.upsertions]
    for change in changes:
        yield
        if records.pop(change.name, None) is not None:
            errors[change.name] = RequestError(
                ErrorCode.DUPLICATE_RESOURCE,
                "A user credential cannot be altered twice in the same request",
            )
        elif change.name not in errors:
            try:
                records[change.name] = _record(context.image, change)
            except Exception as error:
                errors[change.name] = refusal(error, "AlterUserScramCredentials")
    results = [AlterUserScramCredentialsResult(user=user, error_message=None) for user in records]
    results += [
        AlterUserScramCredentialsResult(user=user, error_code=each.code, error_message=each.message)
        for user, each in errors.items()
    ]
    return Result(tuple(records.values()), AlterUserScramCredentialsResponse(results=results))


def _record(image: MetadataImage, change: Change) -> Message:
    """Return the record of a change. Raises RequestError if the change is invalid."""
    if image.metadata_version < SCRAM_SINCE:
        raise RequestError(
            ErrorCode.UNSUPPORTED_VERSION, "The current metadata.version does not support SCRAM"
        )
    if not change.name:
        raise RequestError(ErrorCode.UNACCEPTABLE_CREDENTIAL, "Username must not be empty")
    mechanism = SCRAM_BY_CODE.get(change.mechanism)
    if mechanism is None:
        raise RequestError(ErrorCode.UNSUPPORTED_SASL_MECHANISM, "Unknown SCRAM mechanism")
    if isinstance(change, ScramCredentialDeletion):
        if (change.name, change.mechanism) not in image.kept.scram:
            raise RequestError(
                ErrorCode.RESOURCE_NOT_FOUND,
                "Attempt to delete a user credential that does not exist",
            )
        return RemoveUserScramCredentialRecord(name=change.name, mechanism=change.mechanism)
    if change.iterations < ITERATIONS_MIN:
        raise RequestError(ErrorCode.UNACCEPTABLE_CREDENTIAL, "Too few iterations")
    if change.iterations > ITERATIONS_MAX:
        raise RequestError(ErrorCode.UNACCEPTABLE_CREDENTIAL, "Too many iterations")
    if not change.salted_password:
        raise RequestError(ErrorCode.UNACCEPTABLE_CREDENTIAL, "Password must not be empty")
    return mechanism.credential(
        change.name, bytes(change.salted_password), bytes(change.salt), change.iterations
    )
